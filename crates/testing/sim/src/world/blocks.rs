//! Loses the end of a write-ahead log although it was synced, and ends the waits that nobody can end.
//!
//! Unlike [damage](super::damage), such a loss is no reason to replace the member. It must keep its term and its vote, and
//! no acknowledged write may be lost.

use super::World;
use super::injection::Crash;
use crate::check;
use crate::damage::{self, File};
use crate::mutant::Mutant;
use crate::time::TIMING;
use disk::{SimDisk, SimFaults};
use member::boot::{self, Start, dirs};
use member::core::{Config, Input};
use member::ids::MemberId;
use raft::Doubt;

const BLOCK_BYTES: usize = 4_096;

impl World {
    /// A member loses power, and the last block of its log reads as zeros. Returns false if it has only lost power,
    /// because the zeros would have needed a repair, or left no trace.
    pub fn lose_last_block(&mut self, slot: usize) -> bool {
        self.crash(slot, Crash::PowerLoss);

        let mut files = self.files_of(slot);
        let log = last_segment(&mut files);
        let used = log.bytes.iter().rposition(|byte| *byte != 0).expect("a segment has a header");
        log.bytes[used / BLOCK_BYTES * BLOCK_BYTES..].fill(0);
        let log = log.clone();

        let is_lost = self.starts_in_doubt(&files);
        if is_lost {
            log.write_to(&self.slots[slot].disk);
            check::raft::tears(&mut self.record.raft, self.slots[slot].id);
        }
        is_lost
    }

    /// Makes everything that a member has written to its logs since [`World::copy_disk`] look like one torn write.
    pub fn tear_since_copy(&mut self, slot: usize) {
        self.crash(slot, Crash::PowerLoss);

        let (_, mut files) = self.slots[slot].volume.copy.clone().expect("the disk was copied");
        last_segment(&mut files).begin_frame();
        if self.tuning.mutant != Some(Mutant::ForgetsVote) {
            files.extend(self.files_of(slot).into_iter().filter(|file| file.path == dirs::VOTE));
        }

        self.slots[slot].disk = disk_with(&files);
        check::raft::tears(&mut self.record.raft, self.slots[slot].id);
    }

    /// Whether a member runs, and is not sure that its log is whole.
    pub fn is_in_doubt(&self, slot: usize) -> bool {
        self.slots[slot].alive.as_ref().is_some_and(|member| member.core.status().doubt == Doubt::Waiting)
    }

    /// Tells a member in doubt which of the voters that it needs have lost their data, as their successors do.
    pub(super) fn report_lost_voters(&mut self, slot: usize) {
        let Some(member) = &self.slots[slot].alive else { return };
        let has_data = |id: &MemberId| self.slots.iter().any(|it| it.id == *id) && !self.record.lost.contains(id);
        let lost: Vec<MemberId> = member.core.status().awaited_voters.into_iter().filter(|id| !has_data(id)).collect();

        let member = self.slots[slot].alive.as_mut().expect("the member runs");
        lost.into_iter().for_each(|id| member.core.step(Input::DataLost(id)));
    }

    fn files_of(&self, slot: usize) -> Vec<File> {
        damage::copy(&self.slots[slot].disk, disk::parent(dirs::LOG))
    }

    fn starts_in_doubt(&self, files: &[File]) -> bool {
        let disk = disk_with(files);
        let Ok(Some(identity)) = boot::identity(&disk) else { return false };

        let core = Config::new(identity.member_id, 0, 0, TIMING, self.tuning.catch_up_entries);
        let opened = boot::open(&disk, identity, Start::Join, core, self.tuning.store_settings(identity));
        opened.is_ok_and(|opened| opened.core.status().doubt == Doubt::Waiting)
    }
}

fn last_segment(files: &mut [File]) -> &mut File {
    files.iter_mut().rfind(|file| file.path.ends_with(".wal")).expect("there is a log")
}

fn disk_with(files: &[File]) -> SimDisk {
    let disk = SimDisk::new(0, SimFaults::default());
    files.iter().for_each(|file| file.write_to(&disk));
    disk
}

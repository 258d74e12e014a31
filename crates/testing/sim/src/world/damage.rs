//! Damages, wipes and rolls back the disks of a cluster that repairs its members.
//!
//! Only a minority is affected at a time. A member stays affected until it is a voter with intact files again, and can be
//! damaged any number of times until then.

use super::injection::Crash;
use super::repair_state::{Volume, Witness};
use super::{Event, World};
use crate::check;
use crate::damage::{self, Damage};
use crate::faults::{Fault, PLANNED_KINDS};
use crate::ledger::FaultId;
use crate::time::{Micros, SECOND};
use disk::{SimDisk, SimFaults};
use member::boot::dirs;

/// The longest time between two of these faults in a random run.
const INTERVAL_MAX: Micros = 2 * SECOND;

impl World {
    /// Injects a random fault of this module, and schedules the next one.
    pub(super) fn draw_damage(&mut self) {
        if !self.has_faults() {
            return;
        }
        let (rng, count) = (&mut self.rngs.damage, self.slots.len());
        let fault = match rng.usize(..10) {
            // Many plans never end a partition, and a rejoin needs a quorum.
            0 | 1 => Fault::Heal,
            2 => Fault::DiskLost(rng.usize(..count)),
            3 => Fault::RolledBack(rng.usize(..count)),
            other => Fault::of(PLANNED_KINDS + other % 2, rng, count),
        };
        let stop = match fault {
            Fault::DamagedWal(slot, _) | Fault::DamagedStore(slot, _) => rng
                .choice([None, Some(Fault::Kill(slot)), Some(Fault::PowerLoss(slot)), Some(Fault::Stop(slot))])
                .filter(|_| self.may_affect(slot)),
            _ => None,
        };
        for fault in stop.flatten().into_iter().chain([fault]) {
            self.trace.record(self.now, [5, fault.kind() as u64, 2], || format!("fault: {fault:?}"));
            self.inject(fault);
        }
        let next = self.now + self.rngs.damage.u64(1..INTERVAL_MAX);
        self.at(next, Event::Damage);
    }

    /// Whether a healthy majority remains without this member.
    pub(super) fn may_affect(&self, slot: usize) -> bool {
        let affected = (0..self.slots.len()).filter(|&other| other == slot || self.slots[other].volume.is_affected);
        self.has_formed && 2 * affected.count() < self.slots.len() && !self.slots[slot].disk.is_dead()
    }

    /// Injects damage or a rollback, even if no healthy majority remains.
    pub fn force_damage(&mut self, fault: Fault) {
        let by = self.ledger.begin(fault.kind());
        self.inject_damage(&fault, by);
    }

    pub(super) fn inject_damage(&mut self, fault: &Fault, by: FaultId) {
        let affected = match *fault {
            Fault::DamagedWal(slot, damage) => self.damage(slot, dirs::LOG, damage).map(|()| slot),
            Fault::DamagedStore(slot, damage) => self.damage(slot, dirs::STORE, damage).map(|()| slot),
            Fault::RolledBack(slot) => self.roll_back(slot).map(|()| slot),
            _ => None,
        };
        if let Some(slot) = affected {
            self.slots[slot].volume.is_affected = true;
            self.ledger.record_effect(by, self.now);
            self.ledger.extend_effect(by, self.slots[slot].restarts_at);
        }
    }

    /// Damages a random file in `dir`. Returns `None` if nothing has changed.
    fn damage(&mut self, slot: usize, dir: &'static str, damage: Damage) -> Option<()> {
        let disk = self.slots[slot].disk.clone();
        let mut files = damage::copy(&disk, dir);
        files.retain(|file| [".wal", ".retained", ".rev", "/index"].iter().any(|end| file.path.ends_with(end)));
        let intact = self.rngs.damage.choice(&files)?;
        let (file, offset) = intact.damaged(damage, &mut self.rngs.damage)?;
        // A lost end of the log that looks like a torn tail is a rollback. Earlier damage would hide that from this test.
        let is_tail = files.iter().rfind(|file| file.path.ends_with(".wal")) == Some(intact);
        if is_tail && !intact.is_valid_tail() {
            return None;
        }
        if is_tail && file.is_valid_tail() {
            self.slots[slot].volume.witness = Some(self.witness(slot)?);
            self.crash(slot, Crash::Kill);
            self.record.loses_data(self.slots[slot].id);
        }
        file.write_to(&disk);
        self.slots[slot].volume.damaged.push(dir);
        self.trace.record(self.now, [40, slot as u64, offset as u64], || {
            format!("m{slot} has damage in {} at {offset}: {damage:?}", file.path)
        });
        Some(())
    }

    /// Takes the copy that the next rollback of this member restores.
    pub fn copy_disk(&mut self, slot: usize) {
        let machine = &mut self.slots[slot];
        if !machine.volume.is_affected && !machine.disk.is_dead() {
            machine.volume.copy = Some((machine.id, damage::copy(&machine.disk, disk::parent(dirs::LOG))));
        }
    }

    fn roll_back(&mut self, slot: usize) -> Option<()> {
        let (id, files) = self.slots[slot].volume.copy.clone()?;
        // The copy of a predecessor has a removed id, which any member can reveal.
        let witness = if id == self.slots[slot].id { Some(self.witness(slot)?) } else { None };
        self.crash(slot, Crash::PowerLoss);
        self.wipe(slot);
        files.iter().for_each(|file| file.write_to(&self.slots[slot].disk));
        self.slots[slot].volume.witness = witness;
        self.trace.record(self.now, [41, slot as u64, id.0], || format!("m{slot} is rolled back to a copy of {id:x}"));
        Some(())
    }

    /// Gives a member that is down an empty disk.
    pub(super) fn wipe(&mut self, slot: usize) {
        let machine = &mut self.slots[slot];
        machine.disk = SimDisk::new(self.rngs.damage.u64(..), SimFaults::default());
        machine.volume = Volume { is_affected: true, copy: machine.volume.copy.take(), ..Volume::default() };
        self.record.loses_data(machine.id);
        self.trace.record(self.now, [42, slot as u64, 0], || format!("m{slot} has an empty disk"));
    }

    /// Returns the leader of a follower's term, if the follower has lost nothing so far.
    fn witness(&self, slot: usize) -> Option<Witness> {
        let (id, leader) = (self.slots[slot].id, self.slots[self.leader()?].alive.as_ref()?.core.raft_status());
        let follows = leader.id != id && check::raft::term_of(&self.record.raft, id) == Some(leader.term);
        let witness = Witness { id: leader.id, term: leader.term, last: leader.last };
        (follows && !self.record.lost.contains(&id)).then_some(witness)
    }

    /// Wipes a running member whose rollback can no longer be detected: the term is over, or it has the entries again.
    pub(super) fn end_undetectable_rollback(&mut self, slot: usize) {
        let (Some(witness), Some(member)) = (self.slots[slot].volume.witness, &self.slots[slot].alive) else { return };
        let leader = self.leader().and_then(|leader| self.slots[leader].alive.as_ref());
        let (term, status) = (leader.map(|leader| leader.core.status().term), member.core.status());
        if term != Some(witness.term) || status.term > witness.term || status.commit >= witness.last {
            self.crash(slot, Crash::PowerLoss);
            self.wipe(slot);
        }
    }
}

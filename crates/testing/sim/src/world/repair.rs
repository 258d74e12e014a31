//! Drives `member::boot::repair` at the start of a member, and waits until all members are voters again.
//!
//! A cluster that repairs its members has no operator. Each process that exits is only restarted.

use super::disk_faults::DiskFault;
use super::injection::Crash;
use super::slot::Slot;
use super::{CLUSTER, Event, World};
use crate::check;
use crate::member::{self as simulated, Member};
use crate::time::{Micros, SECOND};
use disk::{SimDisk, SimFaults};
use member::boot::repair::{self, Kind, Options, Outcome, Report};
use member::boot::{self, dirs};
use member::core::Rollback;
use member::ids::Index;
use member::log::Identity;
use member::rejoin::Data;

/// The time after which a start that waits for its peers is repeated.
const RETRY_INTERVAL: Micros = SECOND / 2;
/// Without faults, all members must be voters within this time.
const RETURN_TIMEOUT: Micros = 60 * SECOND;

impl World {
    /// Makes the members repair and replace themselves. Call it before they start.
    pub fn enable_repairs(&mut self) {
        (self.repairs, self.tuning.checks_changes) = (true, true);
    }

    /// Runs until every member is a voter with intact files. The network must be whole.
    ///
    /// # Panics
    /// If that takes too long.
    pub fn await_voters(&mut self) {
        let deadline = self.downtimes_end() + RETURN_TIMEOUT;
        while !self.has_formed || self.slots.iter().any(|slot| slot.volume.is_affected) {
            if self.now > deadline {
                let states: Vec<String> = self.slots.iter().map(Slot::describe).collect();
                check::violated(format_args!("a member has not returned as a voter: {states:#?}"));
            }
            for slot in 0..self.slots.len() {
                // Some damage is found only by the next start.
                if self.slots[slot].alive.is_some() && !self.slots[slot].volume.damaged.is_empty() {
                    self.failed(slot, "its files are damaged");
                }
            }
            self.run_for(SECOND / 4);
        }
    }

    /// Runs the periodic tasks of the members, and notes which of them have returned.
    pub(super) fn supervise(&mut self) {
        for slot in 0..self.slots.len() {
            self.end_undetectable_rollback(slot);
            self.run_member_tasks(slot);
            self.slots[slot].volume.is_affected &= !self.is_healthy_voter(slot);
            if self.has_formed && self.has_faults() && !self.plan.is_none() && self.rngs.damage.u8(..8) == 0 {
                self.copy_disk(slot);
            }
        }
        self.has_formed |= (0..self.slots.len()).all(|slot| self.is_healthy_voter(slot));
    }

    /// Whether a member runs on intact files, and it and all unaffected members list it as a voter that has run.
    fn is_healthy_voter(&self, slot: usize) -> bool {
        let Slot { id, volume, corrupted_by, .. } = &self.slots[slot];
        let lists = |member: &Member| member.view().roster().get(*id).is_some_and(|it| !it.is_learner && it.has_run());
        let mut healthy = self.slots.iter().filter(|other| other.id == *id || !other.volume.is_affected);
        let is_intact = volume.damaged.is_empty() && volume.witness.is_none() && corrupted_by.is_none();
        is_intact && healthy.all(|other| other.alive.as_deref().is_some_and(lists))
    }

    /// Notes that a start has succeeded. Damage can remain in the segments that the index file covers.
    pub(super) fn note_start(&mut self, slot: usize) {
        let Slot { volume, alive: Some(member), .. } = &mut self.slots[slot] else { return };
        // The scrub is given another disk, so that it leaves the index file in place.
        volume.damaged.retain(|dir| *dir == dirs::STORE && !member.scrub_all(&SimDisk::new(0, SimFaults::default())));
    }

    /// Handles the fault of a start.
    pub(super) fn recover(&mut self, slot: usize, fault: &member::Fault) {
        let needs_repair = repair::is_needed_after(fault) || matches!(fault, member::Fault::RolledBack { .. });
        if !needs_repair || !self.slots[slot].volume.is_affected {
            return self.start_failed(slot, fault);
        }
        self.trace.record(self.now, [43, slot as u64, 0], || format!("m{slot} cannot start: {fault}"));
        if let Some(Some(report)) = self.interruptibly(slot, |world| world.repair(slot, fault)) {
            let counts = &mut self.record.counts.repairs;
            *match report.kind {
                Kind::StoreFromLog => &mut counts.from_log,
                Kind::StoreFromPeer => &mut counts.from_peer,
                Kind::Wal | Kind::WalWithoutEnd => &mut counts.wal,
            } += 1;
            self.trace.record(self.now, [44, slot as u64, report.applied.0], || format!("m{slot} repairs: {report:?}"));
            simulated::mutate_repair(&self.slots[slot].disk, self.tuning);
            self.start_after(slot, SECOND / 100);
        }
    }

    /// Returns `None` if the member has to wait for its peers.
    fn repair(&mut self, slot: usize, fault: &member::Fault) -> Result<Option<Report>, member::Fault> {
        let Slot { id, disk, volume, .. } = &self.slots[slot];
        let store = self.tuning.store_settings(Identity { member_id: *id, cluster_id: CLUSTER });
        let options = Options { store, ..Options::default() };
        match boot::repair(disk, &options)? {
            Outcome::Repaired(report) => Ok(Some(report)),
            Outcome::NeedsImage { index_min, .. } => self.repair_from_peer(slot, &options, index_min),
            Outcome::BeyondRepair { identity, cause, .. } => {
                check::repair::gives_up(&mut self.record.lost, *id, volume.damaged.contains(&dirs::LOG), &cause);
                self.trace.record(self.now, [45, slot as u64, 0], || format!("m{slot} is beyond repair: {cause}"));
                self.consult_peers(slot, identity.map_or(Data::Empty, |identity| Data::Lost(identity.member_id)));
                Ok(None)
            }
            Outcome::NotDamage => check::violated(format_args!("m{slot} neither starts nor repairs: {fault}")),
        }
    }

    /// Installs the image of any reachable peer that is far enough, which may be behind this member's log.
    fn repair_from_peer(
        &mut self,
        slot: usize,
        options: &Options,
        index_min: Index,
    ) -> Result<Option<Report>, member::Fault> {
        let first = self.rngs.damage.usize(..self.slots.len());
        let peers = (0..self.slots.len()).filter_map(|next| self.reach(slot, (first + next) % self.slots.len()));
        let image =
            peers.filter(|peer| peer.applied() >= index_min.max(Index(1))).find_map(|peer| peer.snapshot().ok());
        let Some((meta, content)) = image else {
            self.retry_start(slot);
            return Ok(None);
        };
        let disk = &self.slots[slot].disk;
        let stored = content.store(disk, meta.index);
        stored.map_err(|source| member::Fault::File { path: dirs::SNAPSHOTS.to_owned(), source })?;
        check::raft::installs(&mut self.record.raft, self.slots[slot].id, meta.index, meta.term);
        repair::install_image(disk, options, meta.index, meta.term).map(Some)
    }

    /// Runs a step of a repair or rejoin. One in two may be interrupted at a disk operation, by a power loss or a kill.
    /// Returns `None` if the process has exited.
    pub(super) fn interruptibly<T>(
        &mut self,
        slot: usize,
        step: impl FnOnce(&mut World) -> Result<T, member::Fault>,
    ) -> Option<T> {
        let disk = self.slots[slot].disk.clone();
        if self.has_faults() && self.rngs.damage.bool() {
            let most = [20, 60, 200][self.rngs.damage.usize(..3)];
            let power_loss_at = Some(disk.operations() + self.rngs.damage.u64(1..most));
            disk.set_faults(SimFaults { power_loss_at, ..disk.faults() });
        }
        let result = step(self);
        self.slots[slot].remove_disk_fault(DiskFault::PowerLoss(0));
        if disk.is_dead() {
            self.record.counts.repairs.interrupted += 1;
            let crash = if self.rngs.damage.bool() { Crash::PowerLoss } else { Crash::Kill };
            disk.restart_process();
            self.crash(slot, crash);
            return None;
        }
        result.inspect_err(|fault| self.start_failed(slot, fault)).ok()
    }

    /// Handles a start that has failed. Damage is no reason for that.
    pub(super) fn start_failed(&mut self, slot: usize, fault: &member::Fault) {
        // A running member waits for free space. A starting member exits and is restarted.
        if fault.is_full() && self.slots[slot].full.is_active(self.now) {
            self.crash(slot, Crash::Kill);
        } else {
            let is_expected = self.slots[slot].has_failing_disk();
            check::guarantee(is_expected, format_args!("m{slot} cannot start on a healthy disk: {fault}"));
            self.failed(slot, &fault.to_string());
        }
    }

    /// Records a rollback that Core has found, and ends the process.
    pub(super) fn halt_after_rollback(&mut self, slot: usize, rollback: Rollback) {
        let machine = &mut self.slots[slot];
        check::repair::rolled_back(&self.record.lost, machine.id);
        if boot::rollback::mark(&machine.disk, rollback).is_ok() {
            machine.volume.witness = None;
            self.record.counts.repairs.rollbacks += 1;
        }
        self.trace.record(self.now, [46, slot as u64, rollback.index.0], || format!("m{slot} finds {rollback:?}"));
        let crash = if self.rngs.damage.bool() { Crash::PowerLoss } else { Crash::Kill };
        self.crash(slot, crash);
    }

    pub(super) fn retry_start(&mut self, slot: usize) {
        self.start_after(slot, RETRY_INTERVAL);
    }

    fn start_after(&mut self, slot: usize, delay: Micros) {
        self.slots[slot].restarts_at = self.now + delay;
        self.at(self.now + delay, Event::Restart(slot));
    }
}

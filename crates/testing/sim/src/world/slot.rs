//! A slot is the machine of a member. It outlives the member's processes.

use super::disk_faults::{DiskFault, DiskFaults};
use super::repair_state::{Responder, Volume};
use crate::defect::Defect;
use crate::ledger::{Condition, FaultId, Ledger};
use crate::link::Speed;
use crate::member::Member;
use crate::time::{Micros, TICK};
use disk::{SimDisk, SimFaults};
use fastrand::Rng;
use member::ids::MemberId;

/// A machine with its disk, clock, process and active faults.
pub(super) struct Slot {
    pub id: MemberId,
    /// The peer URL of the first member, and of those that rejoin in its place.
    pub url: String,
    pub disk: SimDisk,
    pub volume: Volume,
    pub responder: Responder,
    pub incarnation: u32,
    pub alive: Option<Box<Member>>,
    /// The speed of a slow machine. On others, neither messages nor snapshots take time for their size.
    pub speed: Option<Speed>,
    /// The time that the installation of the last received snapshot takes.
    pub install_time: Micros,
    /// The time of the restart after the last exit.
    pub restarts_at: Micros,
    pub paused: Condition,
    /// Slows down the log.
    pub slow: Condition,
    pub store_slow: Condition,
    /// The fault that corrupted the disk. The disk is discarded when the process exits.
    pub corrupted_by: Option<FaultId>,
    /// The member exited on a corrupt or lost disk and is not replaced.
    pub down: bool,
    /// The member joins an existing cluster at its first start.
    pub joins: bool,
    /// The member is a replica.
    pub is_replica: bool,
    /// The machine loses power after the member's next vote.
    pub power_loss_at_vote: Option<FaultId>,
    /// The process crashes after this many more outputs.
    pub outputs_left: Option<(u32, FaultId)>,
    pub stalled: Condition,
    pub full: Condition,
    pub clients_cut: Condition,
    pub responses_lost: Condition,
    /// The number of further starts that crash soon afterwards.
    pub crashes_left: Option<(u32, FaultId)>,
    pub frozen: Condition,
    /// The length of a tick on this machine, and the fault that set it.
    pub tick: Micros,
    pub tick_by: Option<FaultId>,
    /// A reading of the monotonic clock, and the simulated time of that reading.
    clock: (Micros, Micros),
    /// A lasting defect, and its end.
    pub defect: Option<(Defect, Micros)>,
    pub imitates_etcd: bool,
    pub priority: u32,
    /// The active disk faults.
    pub disk_faults: DiskFaults,
}

impl Slot {
    /// Creates a machine whose member has not started yet.
    pub fn new(members: &mut Rng) -> Slot {
        let id = MemberId(members.u64(1..=u64::MAX));
        Slot {
            id,
            url: format!("http://{id:x}:1"),
            volume: Volume::default(),
            responder: Responder::default(),
            disk: SimDisk::new(members.u64(..), SimFaults::default()),
            incarnation: 0,
            alive: None,
            speed: None,
            install_time: 0,
            restarts_at: 0,
            paused: Condition::default(),
            slow: Condition::default(),
            store_slow: Condition::default(),
            corrupted_by: None,
            down: false,
            joins: false,
            is_replica: false,
            power_loss_at_vote: None,
            outputs_left: None,
            stalled: Condition::default(),
            full: Condition::default(),
            clients_cut: Condition::default(),
            responses_lost: Condition::default(),
            crashes_left: None,
            frozen: Condition::default(),
            tick: TICK - 4_000 + members.u64(0..8_000),
            tick_by: None,
            clock: (0, 0),
            defect: None,
            imitates_etcd: false,
            priority: 0,
            disk_faults: DiskFaults::default(),
        }
    }

    /// Makes its member a replica, which the operator adds later.
    pub fn make_replica(&mut self) {
        (self.id, self.joins, self.is_replica) = (self.id.with_replica_mark(), true, true);
    }

    /// Suspends the process. An active pause is never shortened, because postponed events cannot be moved forward.
    pub fn pause(&mut self, paused: Condition) {
        if paused.until > self.paused.until {
            self.paused = paused;
        }
    }

    /// Stalls the disk. Like a pause, a stall is never shortened.
    pub fn stall(&mut self, stalled: Condition) {
        if stalled.until > self.stalled.until {
            self.stalled = stalled;
        }
    }

    /// The current defect, and the time that it still lasts.
    pub fn defect(&self, now: Micros) -> Option<(Defect, Micros)> {
        self.defect.and_then(|(defect, until)| Some((defect, until.checked_sub(now)?)))
    }

    /// Reads the monotonic clock, which times leases.
    pub fn monotonic(&self, now: Micros) -> Micros {
        let (then, since) = self.clock;
        then + now.saturating_sub(since.max(self.frozen.until)) * TICK / self.tick
    }

    /// Changes the speed of the clock or freezes it, without a jump in its reading.
    pub fn set_clock(&mut self, now: Micros, tick: Micros, frozen: Condition) {
        self.clock = (self.monotonic(now), now);
        (self.tick, self.frozen) = (tick, frozen);
    }

    /// Whether the clock was frozen at any time after `then`.
    pub fn was_frozen_since(&self, then: Micros) -> bool {
        self.frozen.until > then
    }

    /// Adds a failure mode to the disk.
    pub fn add_disk_fault(&mut self, by: FaultId, disk_fault: DiskFault) {
        self.forget_disk_fault(disk_fault);
        self.disk_faults.0.push((disk_fault, by, disk_fault.done(&self.disk.stats())));
        self.apply_disk_faults();
    }

    /// Removes a failure mode from the disk.
    pub fn remove_disk_fault(&mut self, disk_fault: DiskFault) {
        self.forget_disk_fault(disk_fault);
        self.apply_disk_faults();
    }

    /// Removes all failure modes. Returns the fault that had scheduled a power loss, if any.
    pub fn clear_disk_faults(&mut self) -> Option<FaultId> {
        let disk_faults = std::mem::take(&mut self.disk_faults.0);
        self.apply_disk_faults();
        disk_faults
            .into_iter()
            .find(|(disk_fault, ..)| disk_fault.is_same_kind(DiskFault::PowerLoss(0)))
            .map(|(_, by, _)| by)
    }

    /// Records an effect for each disk fault that has occurred since the last check.
    pub fn record_disk_effects(&mut self, ledger: &mut Ledger, now: Micros) {
        if self.disk_faults.0.is_empty() {
            return;
        }
        let stats = self.disk.stats();
        for (disk_fault, by, seen) in &mut self.disk_faults.0 {
            let done = disk_fault.done(&stats);
            if done > *seen {
                ledger.record_effect(*by, now);
                *seen = done;
            }
        }
    }

    /// Whether the disk has no power, returns fatal I/O errors, or corrupts data.
    pub fn has_failing_disk(&self) -> bool {
        self.disk.is_dead() || self.has_io_errors() || self.corrupted_by.is_some()
    }

    /// Whether every read and write must succeed, given free space.
    pub fn has_healthy_disk(&self) -> bool {
        !self.has_failing_disk() && self.volume.damaged.is_empty()
    }

    /// Whether the disk returns fatal I/O errors. A full disk is not fatal.
    fn has_io_errors(&self) -> bool {
        self.disk_faults
            .0
            .iter()
            .any(|(disk_fault, ..)| matches!(disk_fault, DiskFault::FailsToWrite | DiskFault::FailsToRead))
    }

    fn forget_disk_fault(&mut self, disk_fault: DiskFault) {
        self.disk_faults.0.retain(|(known, ..)| !known.is_same_kind(disk_fault));
    }

    fn apply_disk_faults(&self) {
        let mut faults = SimFaults::default();
        self.disk_faults.0.iter().for_each(|(disk_fault, ..)| disk_fault.add_to(&mut faults));
        self.disk.set_faults(faults);
    }

    pub fn describe(&self) -> String {
        match &self.alive {
            None => format!("{:x}: down, incarnation {}", self.id, self.incarnation),
            Some(member) => format!("{:?} {:?}", member.core.status(), member.core.raft_status()),
        }
    }
}

//! A slot is the machine of a member. It outlives the member's processes.

use super::harms::{Harm, Harms};
use crate::ledger::{Lasting, Ledger, TroubleId};
use crate::member::Member;
use crate::time::{Micros, TICK};
use disk::{SimDisk, SimFaults};
use fastrand::Rng;

/// A machine with its disk, clock, process and active faults.
pub(super) struct Slot {
    pub id: u64,
    pub disk: SimDisk,
    pub life: u32,
    pub alive: Option<Box<Member>>,
    pub paused: Lasting,
    /// Slows down the log.
    pub slow: Lasting,
    pub store_slow: Lasting,
    /// The fault that corrupted the disk. The disk is discarded when the process exits.
    pub rotten: Option<TroubleId>,
    /// The member exited on a corrupt or lost disk and is not replaced.
    pub down: bool,
    /// The member joins an existing cluster at its first start.
    pub joins: bool,
    /// The member is a permanent learner.
    pub learner: bool,
    /// The machine loses power after the member's next vote.
    pub dies_at_vote: Option<TroubleId>,
    /// The process crashes after this many more outputs.
    pub outputs_left: Option<(u32, TroubleId)>,
    pub stalled: Lasting,
    pub full: Lasting,
    pub clients_cut: Lasting,
    pub answers_lost: Lasting,
    /// The number of further starts that crash soon afterwards.
    pub crashes_left: Option<(u32, TroubleId)>,
    pub frozen: Lasting,
    /// The length of a tick on this machine, and the fault that set it.
    pub tick: Micros,
    pub tick_by: Option<TroubleId>,
    /// A reading of the monotonic clock, and the simulated time of that reading.
    clock: (Micros, Micros),
    /// The active disk faults.
    pub harms: Harms,
}

impl Slot {
    /// Creates a machine whose member has not started yet.
    pub fn new(births: &mut Rng) -> Slot {
        Slot {
            id: births.u64(1..=u64::MAX),
            disk: SimDisk::new(births.u64(..), SimFaults::default()),
            life: 0,
            alive: None,
            paused: Lasting::default(),
            slow: Lasting::default(),
            store_slow: Lasting::default(),
            rotten: None,
            down: false,
            joins: false,
            learner: false,
            dies_at_vote: None,
            outputs_left: None,
            stalled: Lasting::default(),
            full: Lasting::default(),
            clients_cut: Lasting::default(),
            answers_lost: Lasting::default(),
            crashes_left: None,
            frozen: Lasting::default(),
            tick: TICK - 4_000 + births.u64(0..8_000),
            tick_by: None,
            clock: (0, 0),
            harms: Harms::default(),
        }
    }

    /// Suspends the process. An active pause is never shortened, because postponed events cannot be moved forward.
    pub fn pause(&mut self, paused: Lasting) {
        if paused.until > self.paused.until {
            self.paused = paused;
        }
    }

    /// Reads the monotonic clock, which times leases.
    pub fn steady(&self, now: Micros) -> Micros {
        let (then, since) = self.clock;
        then + now.saturating_sub(since.max(self.frozen.until)) * TICK / self.tick
    }

    /// Changes the speed of the clock or freezes it, without a jump in its reading.
    pub fn set_clock(&mut self, now: Micros, tick: Micros, frozen: Lasting) {
        self.clock = (self.steady(now), now);
        (self.tick, self.frozen) = (tick, frozen);
    }

    /// Whether the clock was frozen at any time after `then`.
    pub fn stood_still_since(&self, then: Micros) -> bool {
        self.frozen.until > then
    }

    /// Adds a failure mode to the disk.
    pub fn spoil_disk(&mut self, by: TroubleId, harm: Harm) {
        self.end_harm(harm);
        self.harms.0.push((harm, by, harm.done(&self.disk.stats())));
        self.set_harms();
    }

    /// Removes a failure mode from the disk.
    pub fn mend_disk(&mut self, harm: Harm) {
        self.end_harm(harm);
        self.set_harms();
    }

    /// Removes all failure modes. Returns the fault that had scheduled a power loss, if any.
    pub fn mend_disk_wholly(&mut self) -> Option<TroubleId> {
        let harms = std::mem::take(&mut self.harms.0);
        self.set_harms();
        harms.into_iter().find(|(harm, ..)| harm.is_like(Harm::Dies(0))).map(|(_, by, _)| by)
    }

    /// Records an effect for each disk fault that has occurred since the last check.
    pub fn look_at_disk(&mut self, ledger: &mut Ledger, now: Micros) {
        if self.harms.0.is_empty() {
            return;
        }
        let stats = self.disk.stats();
        for (harm, by, seen) in &mut self.harms.0 {
            let done = harm.done(&stats);
            if done > *seen {
                ledger.strikes(*by, now);
                *seen = done;
            }
        }
    }

    /// Whether the disk returns fatal I/O errors. A full disk is not fatal.
    pub fn fails_at_disk(&self) -> bool {
        self.harms.0.iter().any(|(harm, ..)| matches!(harm, Harm::FailsToWrite | Harm::FailsToRead))
    }

    fn end_harm(&mut self, harm: Harm) {
        self.harms.0.retain(|(known, ..)| !known.is_like(harm));
    }

    fn set_harms(&self) {
        let mut faults = SimFaults::default();
        self.harms.0.iter().for_each(|(harm, ..)| harm.add_to(&mut faults));
        self.disk.set_faults(faults);
    }

    pub fn describe(&self) -> String {
        match &self.alive {
            None => format!("{:x}: down, life {}", self.id, self.life),
            Some(member) => format!("{:?} {:?}", member.core.status(), member.core.raft_status()),
        }
    }
}

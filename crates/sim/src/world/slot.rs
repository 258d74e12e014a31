//! A member's place: its machine outlives its processes.

use super::harms::{Harm, Harms};
use crate::ledger::{Lasting, Ledger, TroubleId};
use crate::member::Member;
use crate::time::{Micros, TICK};
use disk::{SimDisk, SimFaults};
use fastrand::Rng;

/// See the file's essay.
pub(super) struct Slot {
    pub id: u64,
    pub disk: SimDisk,
    pub life: u32,
    pub alive: Option<Box<Member>>,
    pub paused: Lasting,
    /// Its log takes longer.
    pub slow: Lasting,
    pub store_slow: Lasting,
    /// By whom its disk is not to be believed any more: it is thrown away when the process ends.
    pub rotten: Option<TroubleId>,
    /// It has ended on a disk that rots, or has lost it, and nobody replaces it.
    pub down: bool,
    /// Its first start in this place is a joining of the others.
    pub joins: bool,
    /// It is meant to learn and never to vote.
    pub learner: bool,
    /// Its machine loses power when it has given its next vote.
    pub dies_at_vote: Option<TroubleId>,
    /// Its process dies after giving out so many more things.
    pub outputs_left: Option<(u32, TroubleId)>,
    pub stalled: Lasting,
    pub full: Lasting,
    pub clients_cut: Lasting,
    pub answers_lost: Lasting,
    /// How many of its next processes end soon after their start.
    pub crashes_left: Option<(u32, TroubleId)>,
    pub frozen: Lasting,
    /// Its clock runs this much faster or slower, and by what.
    pub tick: Micros,
    pub tick_by: Option<TroubleId>,
    /// What its steady clock showed, and when that was.
    clock: (Micros, Micros),
    /// What its disk does wrong.
    pub harms: Harms,
}

impl Slot {
    /// A machine that is new, and has not been started yet.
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

    /// Its process stands still until then, or longer if it already does: what has been put off until the end of a pause is
    /// not brought forward.
    pub fn pause(&mut self, paused: Lasting) {
        if paused.until > self.paused.until {
            self.paused = paused;
        }
    }

    /// What its steady clock shows: the one that leases are counted by.
    pub fn steady(&self, now: Micros) -> Micros {
        let (then, since) = self.clock;
        then + now.saturating_sub(since.max(self.frozen.until)) * TICK / self.tick
    }

    /// Its clock goes on from what it shows, at another speed or not before a while has passed.
    pub fn set_clock(&mut self, now: Micros, tick: Micros, frozen: Lasting) {
        self.clock = (self.steady(now), now);
        (self.tick, self.frozen) = (tick, frozen);
    }

    /// Whether its clock has stood still at some moment since then.
    pub fn stood_still_since(&self, then: Micros) -> bool {
        self.frozen.until > then
    }

    /// Its disk does this wrong from now on, beside what it does already.
    pub fn spoil_disk(&mut self, by: TroubleId, harm: Harm) {
        self.end_harm(harm);
        self.harms.0.push((harm, by, harm.done(&self.disk.stats())));
        self.set_harms();
    }

    /// Its disk does this wrong no more.
    pub fn mend_disk(&mut self, harm: Harm) {
        self.end_harm(harm);
        self.set_harms();
    }

    /// Its disk does nothing wrong any more. By whom it was to lose power.
    pub fn mend_disk_wholly(&mut self) -> Option<TroubleId> {
        let harms = std::mem::take(&mut self.harms.0);
        self.set_harms();
        harms.into_iter().find(|(harm, ..)| harm.is_like(Harm::Dies(0))).map(|(_, by, _)| by)
    }

    /// If its disk has done what it was made to do wrong: that was an effect.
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

    /// Whether its disk fails at something that a process does not survive. A full disk is survived.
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

//! Runs beyond the fault model: any number of disks are corrupted or lost, and no member is replaced.
//!
//! The cluster may continue correctly or halt. It must give no wrong response, serving members must not diverge, and
//! acknowledged writes must not change. A process that exits on a corrupt disk stays down. After a restart it could
//! have lost the end of its log undetectably, because zeroed sectors look like a torn tail (`docs/format.md`). A
//! majority of such members could lose acknowledged writes.

use member::ids::{Index, MemberId};

use super::{Outcome, World};
use crate::check;
use crate::net::{Net, NetProfile};
use crate::time::{Micros, SECOND};

/// The time that messages in flight may take to arrive after the faults end.
const SETTLE_TIME: Micros = 12 * SECOND;

impl World {
    /// Ends all faults except disk corruption, then checks all responses.
    ///
    /// # Panics
    /// If a response was wrong, serving members differ, or an entry is committed without a majority.
    pub(super) fn end_unlimited_faults(mut self) -> Outcome {
        (self.faults_ended, self.quiescing) = (Some(self.now), true);
        self.net = Net::new(NetProfile::reliable());
        for slot in &mut self.slots {
            slot.record_disk_effects(&mut self.ledger, self.now);
            (slot.slow, slot.store_slow) = Default::default();
            (slot.clients_cut, slot.responses_lost) = Default::default();
            slot.outputs_left = None;
            if slot.corrupted_by.is_none() {
                slot.clear_disk_faults();
            }
        }
        self.run_for(self.downtimes_end() - self.now + SETTLE_TIME);
        let (halted, committed) = (self.has_halted(), self.committed());
        self.run_for(SETTLE_TIME);
        if halted {
            self.check_halted(committed);
        }
        let survivors = self.slots.iter().filter_map(|slot| {
            Some(check::Survivor { view: slot.alive.as_ref()?.current_view(), is_damaged: slot.corrupted_by.is_some() })
        });
        self.record.counts.decisions = check::served(&self.record, survivors.collect());
        self.outcome()
    }

    /// Checks a cluster that has had no majority since index `committed`.
    ///
    /// # Panics
    /// If it has committed more, or has a leader.
    pub fn check_halted(&self, committed: Index) {
        let (now, leader) = (self.committed(), self.leader());
        check::guarantee(now == committed, format_args!("a cluster without a majority commits {committed} to {now}"));
        check::guarantee(leader.is_none(), format_args!("a cluster without a majority has the leader {leader:?}"));
    }

    /// Whether too many voters are permanently down for a quorum, in the configuration of every running member.
    pub(super) fn has_halted(&self) -> bool {
        let gone = |id: &MemberId| self.slots.iter().any(|slot| slot.down && slot.id == *id);
        let lost = |slot: &super::Slot| {
            // A member that is about to restart may still find a quorum.
            let Some(member) = &slot.alive else { return slot.down };
            let voters = &member.core.conf_state().voters;
            voters.iter().filter(|id| gone(id)).count() * 2 >= voters.len().max(1)
        };
        self.slots.iter().any(|slot| slot.down) && self.slots.iter().all(lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Fault;
    use crate::world::Variant;

    /// If a pause ended without its postponed ticks, the leader would never notice the loss.
    #[test]
    fn a_leader_that_was_paused_notices_that_the_majority_is_gone() {
        for shorter in [None, Some(SECOND)] {
            let mut world = World::scripted(Variant::of(1), 3);
            world.run_for(5 * SECOND);
            let leader = world.leader().expect("a leader is elected without faults");
            world.inject(Fault::Pause(leader, 60 * SECOND));
            world.run_for(SECOND);
            shorter.into_iter().for_each(|time| world.inject(Fault::Pause(leader, time)));
            world.unlimited_faults = true;
            (0..3).filter(|slot| *slot != leader).for_each(|slot| world.lose_disk(slot));
            assert!(world.end_unlimited_faults().halted, "two of three disks are lost");
        }
    }

    #[test]
    fn members_that_are_about_to_restart_count_towards_the_majority() {
        let mut world = World::scripted(Variant::of(1), 3);
        world.run_for(5 * SECOND);
        world.unlimited_faults = true;
        world.lose_disk(0);
        world.inject(Fault::AllPowerLoss);
        assert!(world.slots[0].down && !world.has_halted(), "two of three disks are intact");
        assert!(!world.end_unlimited_faults().halted);
    }
}

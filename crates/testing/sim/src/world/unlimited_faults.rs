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
    /// Lets the faults from now on leave no majority.
    pub fn begin_unlimited_faults(&mut self) {
        self.unlimited_faults = true;
    }

    /// Whether the member in this slot is permanently down.
    pub fn is_down(&self, slot: usize) -> bool {
        self.slots[slot].down
    }

    /// Ends all faults except disk corruption, then checks all responses.
    ///
    /// # Panics
    /// If a response was wrong, serving members differ, or an entry is committed without a majority.
    pub fn end_unlimited_faults(mut self) -> Outcome {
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
    pub fn has_halted(&self) -> bool {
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

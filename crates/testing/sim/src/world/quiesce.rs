//! The end of a run: the faults stop, the cluster quiesces, and the checkers run.

use super::client_state::Client;
use super::injection::Crash;
use super::slot::Slot;
use super::{Outcome, World};
use crate::check;
use crate::faults::PARTITIONS;
use crate::ledger::Condition;
use crate::net::{Net, NetProfile};
use crate::time::{Micros, SECOND};
use member::ids::MemberId;
use std::collections::BTreeSet;

/// The cluster must quiesce within this time after the last fault.
const QUIESCE_TIMEOUT: Micros = 90 * SECOND;

impl World {
    /// Ends the faults, waits until the cluster is quiescent, and runs all checkers.
    ///
    /// # Panics
    /// If a guarantee is violated.
    pub fn finish(self) -> Outcome {
        self.finish_with(|| {})
    }

    /// Like [`World::finish`], and calls `quiesced` between quiescing and checking.
    ///
    /// # Panics
    /// If a guarantee is violated.
    pub fn finish_with(mut self, quiesced: impl FnOnce()) -> Outcome {
        self.quiesce();
        quiesced();
        self.record.counts.decisions = check::all(&self.record, self.views());
        for (slot, machine) in self.slots.iter().enumerate() {
            check::queues::quiesced(slot, &machine.disk);
        }
        self.outcome()
    }

    pub(super) fn outcome(mut self) -> Outcome {
        for (request, asked, by) in std::mem::take(&mut self.alarms_requested) {
            if self.record.index_of.contains_key(&request) {
                self.ledger.record_effect(by, asked);
            }
        }
        if let Some((&index, link)) = self.record.links.last_key_value() {
            let numbers = [12, index.0, link.keys ^ link.rest.rotate_left(32)];
            self.trace.record(self.now, numbers, || format!("the hash chain is {link:?} after index {index}"));
        }
        let kinds = self.ledger.kinds();
        self.record.counts.faults = kinds.total_effective();
        self.record.counts.partitions = PARTITIONS.iter().map(|&kind| u64::from(kinds.effective[kind])).sum();
        Outcome {
            kinds,
            trace_hash: self.trace.hash(),
            traced_events: self.trace.lines(),
            simulated: self.now,
            under_faults: self.faults_ended.unwrap_or(self.now),
            members: self.slots.len(),
            counts: self.record.counts,
            peak_queues: self.record.peak_queues,
            halted: self.has_halted(),
        }
    }

    /// Ends the faults, except for pauses and disk stalls that have begun.
    pub(super) fn end_faults(&mut self) {
        self.views().iter().for_each(|view| self.record.holds(view));
        self.faults_ended.get_or_insert(self.now);
        self.net = Net::new(NetProfile::reliable());
        for slot in 0..self.slots.len() {
            let machine = &mut self.slots[slot];
            machine.record_disk_effects(&mut self.ledger, self.now);
            (machine.slow, machine.store_slow) = Default::default();
            machine.clear_disk_faults();
            (machine.outputs_left, machine.power_loss_at_vote) = (None, None);
            (machine.clients_cut, machine.responses_lost) = Default::default();
            machine.set_clock(self.now, machine.tick, Condition::default());
            if self.slots[slot].corrupted_by.is_some() {
                self.crash(slot, Crash::Kill);
            }
        }
    }

    /// Stops faults and load. All requests must complete, and all members must converge.
    fn quiesce(&mut self) {
        self.end_faults();
        self.quiescing = true;
        let deadline = self.pauses_end() + QUIESCE_TIMEOUT;
        let mut next_check = self.now + SECOND;
        while let Some((at, event)) = self.queue.pop_before(deadline) {
            self.now = at;
            self.handle(event);
            if self.now >= next_check {
                next_check = self.now + SECOND;
                if self.is_quiescent() {
                    return;
                }
            }
        }
        let leases: BTreeSet<i64> = self.views().iter().flat_map(|view| view.leases().map(|(id, _)| id)).collect();
        let states: Vec<String> = self.slots.iter().map(|slot| slot.describe()).collect();
        let open: Vec<&Client> = self.clients.iter().filter(|client| client.open.is_some()).collect();
        check::violated(format_args!(
            "the last fault ended {} s ago and the cluster has not quiesced: {states:#?}; open requests {open:?}; leases {leases:?}; watchers {:?}",
            QUIESCE_TIMEOUT / SECOND,
            self.watchers
        ));
    }

    /// Returns the time at which all pauses and disk stalls are over. Pauses are not shortened, because the member
    /// would then receive messages while its ticks are still postponed.
    pub(super) fn pauses_end(&self) -> Micros {
        let resumes_at = |machine: &Slot| machine.paused.until.max(machine.stalled.until);
        self.slots.iter().map(resumes_at).fold(self.now, Micros::max)
    }

    /// Like [`World::pauses_end`], and includes the restarts that are pending.
    pub(super) fn downtimes_end(&self) -> Micros {
        self.slots.iter().map(|slot| slot.restarts_at).fold(self.pauses_end(), Micros::max)
    }

    fn is_quiescent(&self) -> bool {
        let mut applied = BTreeSet::new();
        for slot in &self.slots {
            let Some(member) = &slot.alive else { return false };
            let status = member.core.status();
            // Renewals have stopped, so every lease must expire.
            if status.leader == MemberId::NONE
                || status.applied != status.commit
                || member.current_view().leases().next().is_some()
            {
                return false;
            }
            if member.retained_bytes() > 0 {
                return false;
            }
            applied.insert(status.applied);
        }
        let revision = self.slots[0].alive.as_ref().map_or(0, |member| member.current_view().revision());
        // A restarted single member can have an outdated commit index until it writes the first entry of its term.
        applied.first() == Some(&self.committed())
            && applied.len() == 1
            && self.leader().is_some_and(|leader| self.next_change(leader).is_none())
            && self.clients.iter().all(|client| client.open.is_none())
            && self.watchers.iter().all(|watcher| watcher.has_seen(revision))
    }

    /// Returns the current View of every running member.
    pub(super) fn views(&self) -> Vec<store::View> {
        self.slots.iter().filter_map(|slot| slot.alive.as_ref()).map(|member| member.current_view()).collect()
    }
}

//! Reports that a member is down, true or false, and drives the subticks of fast elections
//! (`docs/decisions/017-fast-failover.md`).

use super::{Event, World};
use crate::faults::Fault;
use crate::ledger::FaultId;
use crate::mutant::Mutant;
use crate::time::Micros;
use member::core::{Input, Process};
use member::ids::MemberId;

/// The interval at which the transport dials a member that refuses connections.
const REDIAL: Micros = 100_000;

impl World {
    /// Reports the exit of a process to the other members, until its restart but at most twice. The reports share the
    /// faults of the network, so they may be lost, overtake messages, or arrive after the restart.
    pub(super) fn report_exit(&mut self, slot: usize) {
        let (id, back) = (self.slots[slot].id, self.slots[slot].restarts_at);
        for sent in [self.now, self.now + REDIAL].into_iter().filter(|sent| *sent < back) {
            for other in (0..self.slots.len()).filter(|other| *other != slot) {
                for delay in self.net.arrivals(&mut self.rngs.net, &mut self.ledger, self.now, slot, other) {
                    self.at(sent + delay, Event::Down(other, self.slots[other].incarnation, id));
                }
            }
        }
    }

    /// Reports to these members that the running leader is down.
    pub(super) fn report_falsely(&mut self, slots: &[usize], by: FaultId) {
        let Some(leader) = self.leader() else { return };
        let id = self.slots[leader].id;
        for &slot in slots.iter().filter(|slot| **slot != leader) {
            if self.slots[slot].alive.as_ref().is_some_and(|member| member.core.status().leader == id) {
                self.ledger.record_effect(by, self.now);
            }
            self.at(self.now, Event::Down(slot, self.slots[slot].incarnation, id));
        }
    }

    /// Breaks all connections of these members for 0.3 s. Both ends of each report the other as down.
    pub fn restart_proxies(&mut self, slots: &[usize]) {
        let count = self.slots.len();
        let pairs = (0..count).flat_map(|one| (0..count).map(move |other| (one, other)));
        let broken: Vec<_> = pairs.filter(|(a, b)| a != b && (slots.contains(a) || slots.contains(b))).collect();
        slots.iter().for_each(|slot| self.inject(Fault::Isolate(*slot)));
        for _ in 0..3 {
            for &(slot, other) in &broken {
                let at = self.now + self.rngs.net.u64(1_000..4_000);
                self.at(at, Event::Down(slot, self.slots[slot].incarnation, self.slots[other].id));
            }
            self.run_for(REDIAL);
        }
        self.inject(Fault::Heal);
        for (slot, other) in broken {
            let from = self.slots[other].id;
            let process =
                if self.tuning.mutant == Some(Mutant::ForgetsFalseReports) { Process::Other } else { Process::Same };
            self.slots[slot].alive.iter_mut().for_each(|member| member.core.step(Input::Up { from, process }));
        }
    }

    pub(super) fn down(&mut self, slot: usize, incarnation: u32, id: MemberId) {
        let Some(member) = self.running(slot, incarnation) else { return };
        if member.has_mutant(Mutant::TrustsEveryReport) && id != member.core.status().leader {
            return;
        }
        member.core.step(Input::Down(id));
        self.trace.record(self.now, [30, slot as u64, id.0], || format!("m{slot} is told that {id:x} is down"));
        self.dispatch(slot);
    }

    /// Schedules the next subtick of a member, if it needs one.
    pub(super) fn schedule_subtick(&mut self, slot: usize) {
        let machine = &mut self.slots[slot];
        let Some(member) = machine.alive.as_mut().filter(|member| member.core.needs_subticks()) else { return };
        if !std::mem::replace(&mut member.awaits_subtick, true) {
            let (delay, incarnation) = (machine.tick / Micros::from(raft::SUBTICKS_PER_TICK), machine.incarnation);
            self.at(self.now + delay, Event::Subtick(slot, incarnation));
        }
    }

    pub(super) fn subtick(&mut self, slot: usize, incarnation: u32) {
        let frozen = self.slots[slot].frozen;
        if self.has_faults() && frozen.is_active(self.now) {
            return self.at(frozen.until, Event::Subtick(slot, incarnation));
        }
        let Some(member) = self.running(slot, incarnation) else { return };
        member.awaits_subtick = false;
        member.core.step(Input::Subtick);
        self.dispatch(slot);
    }
}

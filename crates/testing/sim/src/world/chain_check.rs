//! Collects the hash chains of reachable peers and executes the effects of the chain driver.

use super::{Event, World};
use crate::check::guarantee;
use crate::time::Micros;
use member::chain_driver::Effect;
use member::ids::MemberId;
use member::limits;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use std::collections::BTreeMap;
use store::AlarmKind;

/// The interval between a member's comparisons.
const INTERVAL: Micros = limits::CHAIN_CHECK_INTERVAL_MS * 1_000;

impl World {
    pub(super) fn compare(&mut self, slot: usize, incarnation: u32) {
        if self.running(slot, incarnation).is_none() {
            return;
        }
        let mut reports = BTreeMap::new();
        for (other, machine) in self.slots.iter().enumerate() {
            let reached = other != slot && !self.net.is_cut(slot, other) && !self.net.is_cut(other, slot);
            if let Some(neighbour) = &machine.alive
                && reached
                && !machine.paused.is_active(self.now)
            {
                reports.insert(machine.id, neighbour.view().chain());
            }
        }
        if let Some(member) = self.running(slot, incarnation) {
            member.chains.compare(&member.view(), member.core.status().leader, reports);
        }
        self.at(self.now + INTERVAL, Event::Compare(slot, incarnation));
        // Without a mutant no member diverges, and a false alarm would stop the whole cluster.
        let may_differ = self.tuning.mutant.is_some() || self.chain_checker_off;
        while let Some(member) = self.running(slot, incarnation)
            && let Some(effect) = member.chains.next_effect(member.view().alarms())
        {
            guarantee(may_differ, format_args!("m{slot} wrongly reports a hash chain mismatch: {effect:?}"));
            match effect {
                Effect::Adopt(_) => panic!("all simulated members have the same chain base"),
                Effect::Corrupt { alarm: Some(alarm), .. } => drop(self.propose(slot, *alarm)),
                Effect::Corrupt { alarm: None, .. } | Effect::Undecided(_) => {}
            }
        }
    }

    /// Raises or clears the CORRUPT alarm for member 0.
    pub fn set_unknown_member_alarm(&mut self, slot: usize, action: AlarmAction) {
        let alarm = AlarmRequest { action: action.into(), member_id: 0, alarm: AlarmKind::CORRUPT.0 };
        self.propose(slot, InternalRaftRequest { alarm: Some(alarm), ..InternalRaftRequest::default() });
    }

    /// Makes a member corrupt the next value that it applies. Disables the chain checker, so that the members must
    /// detect this.
    pub fn corrupt_next(&mut self, slot: usize) {
        self.chain_checker_off = true;
        if let Some(member) = self.slots[slot].alive.as_mut() {
            member.corrupts_next = true;
        }
    }

    /// Returns the slots in a member's CORRUPT alarms. `None` stands for member 0.
    pub fn named_corrupt(&self, slot: usize) -> Vec<Option<usize>> {
        let Some(member) = &self.slots[slot].alive else { return Vec::new() };
        let slot_of = |id: MemberId| self.slots.iter().position(|slot| slot.id == id);
        member.view().alarms().list(AlarmKind::CORRUPT).iter().map(|alarm| slot_of(alarm.member)).collect()
    }
}

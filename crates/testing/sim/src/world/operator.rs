//! The operator replaces members with lost disks, adds joining members, promotes learners that have caught up, and
//! raises alarms. It proposes one change at a time to the leader, as a person with `etcdctl` would.

use super::injection::Crash;
use super::{Event, World};
use crate::ledger::FaultId;
use crate::mutant::Mutant;
use crate::time::{Micros, SECOND};
use disk::{SimDisk, SimFaults};
use member::core::Input;
use member::ids::MemberId;
use prost::Message as _;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use proto::raftpb::{ConfChange, ConfChangeType};
use store::AlarmKind;
use store::roster::Member;

/// The interval at which the operator checks the membership.
const POLL_INTERVAL: Micros = SECOND / 2;

/// The maximum lag of a learner at its promotion, in entries.
const CAUGHT_UP: u64 = 20;

/// A change of the membership that the operator requests.
pub(super) struct Change {
    kind: ConfChangeType,
    id: MemberId,
    is_promotion: bool,
}

impl World {
    pub(super) fn operate(&mut self) {
        self.at(self.now + POLL_INTERVAL, Event::Operate);
        self.set_up_auth();
        if self.repairs {
            return self.supervise();
        }
        let Some(leader) = self.leader() else { return };
        let Some(Change { kind, id, is_promotion: promote }) = self.next_change(leader) else { return };
        let member = self.slots[leader].alive.as_mut().expect("the leader is running");
        let learner = kind == ConfChangeType::ConfChangeAddLearnerNode;
        let new = Member { id, is_learner: learner, ..Member::default() };
        let limit = format!(r#""QuorateMaxLearners":{}"#, member.view().roster().learners_max_for(&new, 1));
        let context = match kind {
            ConfChangeType::ConfChangeRemoveNode => String::new(),
            _ => {
                format!(
                    r#"{{"id":{id},"peerURLs":["http://{id:x}:1"],"isLearner":{learner},"isPromote":{promote},{limit}}}"#
                )
            }
        };
        let request = member.ids.next_id();
        let change = ConfChange { id: request, r#type: kind.into(), node_id: id.0, context: context.into() };
        let data = change.encode_to_vec().into();
        member.core.step(Input::ProposeChange(request, raft::EntryKind::ConfChange, data));
        self.trace.record(self.now, [11, leader as u64, id.0], || format!("the operator asks m{leader}: {change:?}"));
        self.dispatch(leader);
    }

    /// Returns the next change that the leader's roster needs.
    pub(super) fn next_change(&self, leader: usize) -> Option<Change> {
        let member = self.slots[leader].alive.as_ref()?;
        let view = member.view();
        let roster = view.roster();
        let wanted = |id: MemberId| self.slots.iter().any(|slot| slot.id == id);
        if let Some(gone) = roster.members().find(|known| !wanted(known.id)) {
            return Some(Change { kind: ConfChangeType::ConfChangeRemoveNode, id: gone.id, is_promotion: false });
        }
        let status = member.core.raft_status();
        let ready = |id: MemberId| status.peers.get(&id).is_some_and(|peer| peer.matched + CAUGHT_UP >= status.commit);
        let is_learner = |slot: &&super::Slot| roster.get(slot.id).is_some_and(|known| known.is_learner);
        if let Some(promoted) = self.slots.iter().filter(is_learner).find(|slot| !slot.is_replica) {
            let due = ready(promoted.id) || self.quiescing;
            return due.then_some(Change {
                kind: ConfChangeType::ConfChangeAddNode,
                id: promoted.id,
                is_promotion: true,
            });
        }
        let new = self.slots.iter().find(|slot| roster.get(slot.id).is_none())?;
        // Beside a replica, other members join as voters, so that runs have that kind of change too.
        let has_no_learner = self.slots.iter().filter(is_learner).count() == 0;
        let kind = match has_no_learner || new.is_replica {
            true => ConfChangeType::ConfChangeAddLearnerNode,
            false => ConfChangeType::ConfChangeAddNode,
        };
        Some(Change { kind, id: new.id, is_promotion: false })
    }

    /// Whether the cluster tolerates the loss of this member's disk. All disks must be intact and the membership
    /// complete. Runs beyond the fault model skip this check.
    pub(super) fn tolerates_loss_of(&self, slot: usize) -> bool {
        if self.unlimited_faults {
            return self.slots[slot].alive.is_some();
        }
        if self.repairs {
            return self.may_affect(slot);
        }
        let intact = self.slots.iter().all(|machine| machine.corrupted_by.is_none());
        let settled = self.leader().is_some_and(|leader| leader != slot || self.slots.len() > 3)
            && self.slots.iter().filter_map(|machine| machine.alive.as_ref()).all(|member| {
                let view = member.view();
                let roster = view.roster();
                roster.members().len() == self.slots.len()
                    && self.slots.iter().all(|machine| {
                        roster.get(machine.id).is_some_and(|known| known.is_learner == machine.is_replica)
                    })
            });
        let voters = self.slots.iter().filter(|machine| !machine.is_replica).count();
        intact && settled && voters >= 3 && self.slots[slot].alive.is_some()
    }

    /// Puts a new member with an empty disk into a slot. A member that repairs itself only gets the disk.
    pub(super) fn replace(&mut self, slot: usize) {
        if self.repairs {
            return self.wipe(slot);
        }
        let id = MemberId(self.rngs.members.u64(1..=u64::MAX));
        let disk = SimDisk::new(self.rngs.members.u64(..), SimFaults::default());
        let machine = &mut self.slots[slot];
        if self.tuning.mutant == Some(Mutant::RestartsEmpty) {
            (machine.disk, machine.joins) = (disk, false);
            return;
        }
        (machine.id, machine.disk, machine.joins) = (id, disk, true);
        if machine.is_replica {
            machine.make_replica();
        }
        self.record.counts.replaced += 1;
    }

    /// Raises or clears the NOSPACE alarm of a member.
    pub(super) fn alarm(&mut self, slot: usize, action: AlarmAction, by: FaultId) {
        let (member_id, on) = (self.slots[slot].id, action == AlarmAction::Activate);
        let changes = self.slots[slot].alive.as_ref().is_some_and(|member| {
            member.view().alarms().list(AlarmKind::NO_SPACE).iter().any(|active| active.member == member_id) != on
        });
        let alarm = AlarmRequest { action: action.into(), member_id: member_id.0, alarm: AlarmKind::NO_SPACE.0 };
        let request = InternalRaftRequest { alarm: Some(alarm), ..InternalRaftRequest::default() };
        if let Some(id) = self.propose(slot, request)
            && changes
        {
            self.alarms_requested.push((id, self.now, by));
        }
    }

    /// Takes a link down or up, and schedules the next change.
    pub(super) fn flap(&mut self, from: usize, to: usize, left: u32, by: FaultId) {
        if !self.has_faults() || left == 0 {
            self.net.join(from, to);
            return self.net.join(to, from);
        }
        if left.is_multiple_of(2) {
            self.net.cut(from, to, by);
            self.net.cut(to, from, by);
        } else {
            self.net.join(from, to);
            self.net.join(to, from);
        }
        let wait = self.rngs.faults.u64(20_000..600_000);
        self.at(self.now + wait, Event::Flap(from, to, left - 1, by));
    }

    /// Resets the connections between two members. Messages in flight are lost.
    pub(super) fn reset(&mut self, from: usize, to: usize, by: FaultId) {
        let ids = (self.slots[from].id, self.slots[to].id);
        let torn = self.tuning.mutant == Some(Mutant::AcceptsTruncatedMessages);
        let mut lost = self.reset_links(|ends| ends == [from, to] || ends == [to, from]);
        self.queue.retain(|event| match event {
            Event::Deliver(machine, message, _) => {
                let breaks = *machine == to && message.from == ids.0 || *machine == from && message.from == ids.1;
                lost += usize::from(breaks);
                if torn && breaks && message.entries.len() > 1 {
                    message.entries.remove(0);
                    return true;
                }
                !breaks
            }
            _ => true,
        });
        if lost > 0 {
            self.ledger.record_effect(by, self.now);
        }
        for (machine, other) in [(from, ids.1), (to, ids.0)] {
            if let Some(member) = self.slots[machine].alive.as_mut() {
                member.core.step(Input::Unreachable(other));
                self.dispatch(machine);
            }
        }
    }

    /// Whether a member's process crashes at this point between two outputs.
    pub(super) fn is_killed_at_output(&mut self, slot: usize) -> bool {
        let Some((left, by)) = self.slots[slot].outputs_left.as_mut() else { return false };
        *left -= 1;
        if *left > 0 {
            return false;
        }
        let by = *by;
        self.crash_by(slot, Crash::Kill, by);
        true
    }
}

//! Drives `member::rejoin` on a member without data, and on the members that replace it.
//!
//! Requests and responses share the faults of the network. Rosters are read from the reachable peers without a delay.

use super::injection::Crash;
use super::repair_state::Call;
use super::{Event, World};
use crate::check;
use crate::member::Member;
use crate::mutant::Mutant;
use crate::time::{Micros, REQUEST_TIMEOUT, SECOND};
use member::boot;
use member::core::{Input, Promotion};
use member::ids::MemberId;
use member::rejoin::{self, Change, Data, Decision, Leader, Report, Step};
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use proto::raftpb::{ConfChange, ConfChangeType};
use raft::EntryKind;
use store::{AlarmKind, Settings, roster};

/// `--auto-rejoin-interval`. It is short, so that a run has time for several replacements.
const INTERVAL: Micros = 2 * SECOND;

impl World {
    /// Returns the member in slot `to`, if it answers calls from slot `from`.
    pub(super) fn reach(&self, from: usize, to: usize) -> Option<&Member> {
        let is_cut = self.net.is_cut(from, to) || self.net.is_cut(to, from);
        if !is_cut && !self.slots[to].paused.is_active(self.now) { self.slots[to].alive.as_deref() } else { None }
    }

    fn reachable(&self, from: usize) -> impl Iterator<Item = &Member> {
        (0..self.slots.len()).filter_map(move |to| self.reach(from, to))
    }

    /// Whether a member may open its files now. Otherwise its next attempt is scheduled.
    pub(super) fn may_open(&mut self, slot: usize) -> bool {
        match boot::identity(&self.slots[slot].disk) {
            Ok(identity) => self.consult_peers(slot, identity.map_or(Data::Empty, |it| Data::Intact(it.member_id))),
            Err(fault) => {
                self.recover(slot, &fault);
                false
            }
        }
    }

    /// Takes the next step of a member that starts with `data`. Returns whether that is to open its files.
    pub(super) fn consult_peers(&mut self, slot: usize, data: Data) -> bool {
        let reports: Vec<Report> = self.reachable(slot).map(|peer| Report::from(peer.view().roster())).collect();
        match rejoin::next(data, &[self.slots[slot].url.clone()], &reports) {
            Step::Start if data == Data::Intact(self.slots[slot].id) => return true,
            // No reachable peer knows that the id has run, or was removed. That is a limit of decision 006.
            Step::Start | Step::Join(_) => {}
            Step::Ask(request) => {
                let call = Call { from: (slot, self.slots[slot].incarnation), request };
                for to in (0..self.slots.len()).filter(|to| *to != slot) {
                    for delay in self.net.arrivals(&mut self.rngs.net, &mut self.ledger, self.now, slot, to) {
                        self.at(self.now + delay, Event::Rejoin(to, Box::new(call.clone())));
                    }
                }
            }
        }
        self.retry_start(slot);
        false
    }

    /// Begins a call with a linearizable read, if this member leads and has no other call.
    pub(super) fn receive_rejoin(&mut self, slot: usize, mut call: Call) {
        let machine = &mut self.slots[slot];
        let is_free = machine.responder.call.as_ref().is_none_or(|(.., deadline)| *deadline < self.now);
        let Some(member) = machine.alive.as_mut().filter(|member| member.leads() && is_free) else { return };
        if member.has_mutant(Mutant::RetryRemovesSuccessor) {
            let listed = member.view().roster().members().find(|it| it.is_at(&call.request.peer_urls)).map(|it| it.id);
            (call.request.old, call.request.stored) = (listed, listed);
        }
        let id = member.ids.next_id();
        member.core.step(Input::Read(id));
        machine.responder.call = Some((call, id, self.now + REQUEST_TIMEOUT));
        self.dispatch(slot);
    }

    /// Continues the call that waits for the read or change `id`, if there is one.
    pub(super) fn resume_rejoin(&mut self, slot: usize, id: u64) {
        if matches!(self.slots[slot].responder.call, Some((_, awaited, _)) if awaited == id) {
            self.at(self.now, Event::Decide(slot, id));
        }
    }

    /// Ends the call that waits for the read or change `id`, if there is one.
    pub(super) fn cancel_rejoin(&mut self, slot: usize, id: u64) {
        self.slots[slot].responder.call.take_if(|(_, awaited, _)| *awaited == id);
    }

    pub(super) fn decide_rejoin(&mut self, slot: usize, id: u64) {
        let connected = self.reachable(slot).map(|peer| peer.core.status().id).collect();
        let machine = &mut self.slots[slot];
        let waiting = machine.responder.call.take_if(|(_, awaited, _)| *awaited == id);
        let (Some((call, ..)), Some(member)) = (waiting, machine.alive.as_mut()) else { return };
        let view = member.view();
        let leader = Leader {
            is_enabled: true,
            connected,
            is_corrupt: !view.alarms().list(AlarmKind::CORRUPT).is_empty(),
            learners_max: Settings::default().learners_max,
            is_too_soon: self.now < machine.responder.next_removal,
        };
        let decision = rejoin::decide(view.roster(), &leader, &call.request);
        self.trace.record(self.now, [47, slot as u64, id], || format!("m{slot} decides {decision:x?} for {call:x?}"));
        match decision {
            Ok(Decision::Join(id)) => {
                check::repair::admits(view.roster(), id);
                let (to, incarnation) = call.from;
                for delay in self.net.arrivals(&mut self.rngs.net, &mut self.ledger, self.now, slot, to) {
                    self.at(self.now + delay, Event::Join(to, incarnation, id));
                }
            }
            Ok(Decision::Propose(change)) => {
                if let Change::Remove { old, .. } = change {
                    check::repair::removes(&self.record.lost, old);
                    machine.responder.next_removal = self.now + INTERVAL;
                }
                machine.responder.call = Some((call, propose_change(member, &change), self.now + REQUEST_TIMEOUT));
                self.dispatch(slot);
            }
            // The requester asks again, after a restart if the refusal is final.
            Err(_) => {}
        }
    }

    /// Sets the files of a waiting member aside, and starts it under the id from the leader.
    pub(super) fn join(&mut self, slot: usize, incarnation: u32, id: MemberId) {
        if self.slots[slot].incarnation != incarnation || self.slots[slot].alive.is_some() {
            return;
        }
        if self.interruptibly(slot, |world| boot::repair::set_aside(&world.slots[slot].disk)).is_some() {
            let machine = &mut self.slots[slot];
            self.record.counts.repairs.rejoins += u64::from(machine.id != id);
            (machine.id, machine.joins, machine.volume.witness) = (id, true, None);
            machine.volume.damaged.clear();
            check::raft::forgets(&mut self.record.raft, id);
            self.trace.record(self.now, [48, slot as u64, id.0], || format!("m{slot} joins as {id:x}"));
            self.open(slot);
        }
    }

    /// A member exits after its removal, publishes its client URLs, and adds and promotes successors.
    pub(super) fn run_member_tasks(&mut self, slot: usize) {
        let Some(view) = self.reach(slot, slot).map(Member::view) else { return };
        let (id, roster) = (self.slots[slot].id, view.roster());
        if self.reachable(slot).any(|peer| peer.view().roster().is_removed(id)) {
            self.crash(slot, Crash::Kill);
            return;
        }
        let promoted = rejoin::promotions(roster).find(|&id| self.reachable(slot).any(|it| it.core.status().id == id));
        let Some(member) = self.slots[slot].alive.as_mut().filter(|it| it.core.status().leader != MemberId::NONE)
        else {
            return;
        };
        if roster.get(id).is_some_and(|own| !own.has_run()) {
            let request = member.ids.next_id();
            member.propose(request, publication(id), None);
        }
        if let Some(change) = rejoin::addition(roster, Settings::default().learners_max) {
            propose_change(member, &change);
        }
        if let Some(node_id) = promoted
            && member.leads()
        {
            let (request, context) = (member.ids.next_id(), roster::promotion_to_json(node_id).into());
            let change = ConfChange {
                id: request,
                r#type: ConfChangeType::ConfChangeAddNode.into(),
                node_id: node_id.0,
                context,
            };
            let change = roster.can_promote_learner().then(|| change.encode_to_vec().into());
            member.core.step(Input::Promote(Promotion { request, member: node_id, change }));
        }
        self.dispatch(slot);
    }
}

/// Returns the id of the request.
fn propose_change(member: &mut Member, change: &Change) -> u64 {
    let id = member.ids.next_id();
    member.core.step(Input::ProposeChange(id, EntryKind::ConfChange, change.encode(id)));
    id
}

fn publication(member_id: MemberId) -> InternalRaftRequest {
    let attributes =
        Attributes { name: format!("m{member_id:x}"), client_urls: vec![format!("http://{member_id:x}:2")] };
    let set = ClusterMemberAttrSetRequest { member_id: member_id.0, member_attributes: Some(attributes) };
    InternalRaftRequest { cluster_member_attr_set: Some(set), ..InternalRaftRequest::default() }
}

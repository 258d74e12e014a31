//! Operators who ask a member of their choice for a change of the members, as scenarios tell them to, and one who goes on with
//! the only member that is left.

use super::{CLUSTER, World};
use crate::check;
use crate::member::{Born, Member};
use member::boot::{self, Start};
use member::core::Input;
use member::log::{Identity, Log};
use prost::Message as _;
use proto::raftpb::{ConfChange, ConfChangeType};

impl World {
    /// An operator asks a member to give a place another peer URL.
    pub fn ask_for_update(&mut self, asked: usize, place: usize) {
        let id = self.slots[place].id;
        let context = format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:{}"]}}"#, self.now);
        self.ask_for(asked, ConfChangeType::ConfChangeUpdateNode, id, context);
    }

    /// An operator asks a member to add a learner that never starts, or to remove it.
    pub fn ask_for_learner(&mut self, asked: usize, id: u64, is_there: bool) {
        match is_there {
            true => self.ask_for(asked, ConfChangeType::ConfChangeRemoveNode, id, String::new()),
            false => {
                let context = format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:1"],"isLearner":true}}"#);
                self.ask_for(asked, ConfChangeType::ConfChangeAddLearnerNode, id, context);
            }
        }
    }

    fn ask_for(&mut self, asked: usize, kind: ConfChangeType, id: u64, context: String) {
        let member = self.slots[asked].alive.as_mut().expect("an operator asks who runs");
        let request = member.ids.next_id();
        let change = ConfChange { id: request, r#type: kind.into(), node_id: id, context: context.into() };
        let data = change.encode_to_vec().into();
        member.core.step(Input::ProposeChange(request, raft::EntryKind::ConfChange, data));
        self.changes.open.insert((asked, request));
        self.trace.note(self.now, [13, asked as u64, id], || format!("an operator asks m{asked}: {change:?}"));
        self.settle(asked);
    }

    /// Changes that operators still wait for, that were accepted, and that were refused.
    pub fn changes_asked(&self) -> (usize, u64, u64) {
        (self.changes.open.len(), self.changes.accepted, self.changes.refused)
    }

    /// Whether the log of a member durably holds everything that anybody knows to be committed.
    pub fn holds_all(&self, slot: usize) -> bool {
        let member = self.slots[slot].alive.as_ref();
        member.is_some_and(|member| member.core.raft_status().durable >= self.committed())
    }

    /// A member is started once to go on alone (`--force-new-cluster`), and is stopped; its next start is like any other.
    ///
    /// # Panics
    /// When it cannot, or has lost something that was committed.
    pub fn goes_on_alone(&mut self, slot: usize) {
        self.crash(slot, false);
        let place = &mut self.slots[slot];
        let identity = Identity { member_id: place.id, cluster_id: CLUSTER };
        let born = Born { now: place.steady(self.now), birth: self.chances.births.u64(..) };
        let seed = self.chances.births.u64(..);
        let opened = Member::open(place.disk.clone(), identity, Start::Alone, seed, born, self.habits);
        opened.expect("its disk is sound");
        place.disk = place.disk.restart_process();
        let (_, recovered) =
            Log::open(place.disk.clone(), boot::dirs::LOG, self.habits.log_segment_bytes).expect("it was just written");
        place.disk = place.disk.restart_process();
        self.trace.note(self.now, [14, slot as u64, recovered.hard_state.commit], || {
            format!("m{slot} goes on alone from index {}", recovered.hard_state.commit)
        });
        // What nobody had counted as committed, and what removes the others.
        for entry in recovered.entries {
            let kind = match entry.kind {
                raft::EntryKind::Normal => store::EntryKind::Normal,
                raft::EntryKind::ConfChange => store::EntryKind::ConfChange,
                raft::EntryKind::ConfChangeV2 => store::EntryKind::ConfChangeV2,
            };
            check::raft::decides_alone(&mut self.record.raft, entry.index, entry.term);
            self.record.commits(slot, &store::Entry { index: entry.index, term: entry.term, kind, data: entry.data });
        }
    }
}

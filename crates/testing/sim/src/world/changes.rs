//! Operator actions for scenarios: membership changes through a chosen member, and `--force-new-cluster`.

use super::injection::Crash;
use super::{CLUSTER, World};
use crate::check;
use crate::member::{Member, Startup};
use member::boot::{self, Start};
use member::core::Input;
use member::ids::MemberId;
use member::log::{Identity, Log};
use prost::Message as _;
use proto::raftpb::{ConfChange, ConfChangeType};

impl World {
    /// Requests a new peer URL for the member in slot `target`, through the member in slot `asked`.
    pub fn request_update(&mut self, asked: usize, target: usize) {
        let id = self.slots[target].id;
        let context = format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:{}"]}}"#, self.now);
        self.request_change(asked, ConfChangeType::ConfChangeUpdateNode, id, context);
    }

    /// An operator asks a member to add a learner that never starts, or to remove it.
    pub fn request_learner(&mut self, asked: usize, id: MemberId, is_present: bool) {
        match is_present {
            true => self.request_change(asked, ConfChangeType::ConfChangeRemoveNode, id, String::new()),
            false => {
                let context =
                    format!(r#"{{"id":{id},"peerURLs":["http://{id:x}:1"],"isLearner":true,"QuorateMaxLearners":1}}"#);
                self.request_change(asked, ConfChangeType::ConfChangeAddLearnerNode, id, context);
            }
        }
    }

    fn request_change(&mut self, asked: usize, kind: ConfChangeType, id: MemberId, context: String) {
        let member = self.slots[asked].alive.as_mut().expect("the member is running");
        let request = member.ids.next_id();
        let change = ConfChange { id: request, r#type: kind.into(), node_id: id.0, context: context.into() };
        let data = change.encode_to_vec().into();
        member.core.step(Input::ProposeChange(request, raft::EntryKind::ConfChange, data));
        self.changes.open.insert((asked, request));
        self.trace.record(self.now, [13, asked as u64, id.0], || format!("an operator asks m{asked}: {change:?}"));
        self.dispatch(asked);
    }

    /// Returns the numbers of pending, accepted and rejected changes.
    pub fn change_counts(&self) -> (usize, u64, u64) {
        (self.changes.open.len(), self.changes.accepted, self.changes.refused)
    }

    /// Whether all committed entries are durable in a member's log.
    pub fn has_all_committed(&self, slot: usize) -> bool {
        let member = self.slots[slot].alive.as_ref();
        member.is_some_and(|member| member.core.raft_status().durable >= self.committed())
    }

    /// Starts a member once with `--force-new-cluster` and stops it. Its next start is a normal one.
    ///
    /// # Panics
    /// If the start fails or the member has lost a committed entry.
    pub fn force_new_cluster(&mut self, slot: usize) {
        self.crash(slot, Crash::Kill);
        let target = &mut self.slots[slot];
        let identity = Identity { member_id: target.id, cluster_id: CLUSTER };
        let startup =
            Startup { now: target.monotonic(self.now), id_seed: self.rngs.members.u64(..), priority: target.priority };
        let seed = self.rngs.members.u64(..);
        let opened = Member::open(target.disk.clone(), identity, Start::ForceNewCluster, seed, startup, self.tuning);
        opened.expect("the disk is healthy");
        target.disk = target.disk.restart_process();
        let (_, recovered) =
            Log::open(&target.disk, boot::dirs::LOG, self.tuning.log_segment_bytes).expect("it was just written");
        target.disk = target.disk.restart_process();
        self.trace.record(self.now, [14, slot as u64, recovered.hard_state.commit.0], || {
            format!("m{slot} forces a new cluster from index {}", recovered.hard_state.commit)
        });
        // Record the newly committed entries, including those that remove the other members.
        for entry in recovered.entries {
            let kind = match entry.kind {
                raft::EntryKind::Normal => store::EntryKind::Normal,
                raft::EntryKind::ConfChange => store::EntryKind::ConfChange,
                raft::EntryKind::ConfChangeV2 => store::EntryKind::ConfChangeV2,
            };
            check::raft::force_commits(&mut self.record.raft, entry.index, entry.term);
            self.record.commits(slot, &store::Entry { index: entry.index, term: entry.term, kind, data: entry.data });
        }
    }
}

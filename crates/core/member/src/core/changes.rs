//! Queues configuration changes while another one is in progress.
//!
//! Raft accepts one change at a time and replaces a second one with an empty entry, so its client would time out. A
//! leader therefore queues local and forwarded changes until the previous one is applied. A follower forwards its
//! changes as soon as it knows a leader.

use super::{Bounds, Rejection};
use crate::ids::RequestId;
use bytes::Bytes;
use prost::Message as _;
use proto::raftpb::{self, ConfChangeType};
use raft::{EntryKind, MemberId, Message};
use std::collections::VecDeque;

/// A change to propose.
#[derive(Debug)]
pub(super) enum Change {
    /// From a client of this member.
    Local {
        /// The id of the request that gets the response.
        request: RequestId,
        /// How it is encoded.
        kind: EntryKind,
        /// The encoded change.
        data: Bytes,
        /// Propose only as the leader, because the checks of the request are valid only there.
        as_leader: bool,
    },
    /// From another member.
    Forwarded(Box<Message>),
}

/// What a change does to the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VoterChange {
    /// Adds a voter or promotes a learner.
    Adds(MemberId),
    /// Removes a member, which may be a learner.
    Removes(MemberId),
    /// Leaves the voters unchanged.
    Nothing,
}

/// A queued change.
#[derive(Debug)]
struct Waiting {
    change: Change,
    since_ticks: u64,
    /// Another change was in progress when this one arrived.
    was_blocked: bool,
}

/// The queued changes, oldest first.
#[derive(Debug, Default)]
pub(super) struct Changes(VecDeque<Waiting>);

impl Changes {
    /// Queues a change. `was_blocked` is true if another change is in progress. If the queue is full, returns the rejection
    /// for a local change, and drops a forwarded one as raft would have.
    pub fn put(
        &mut self,
        change: Change,
        since_ticks: u64,
        was_blocked: bool,
        bounds: &Bounds,
    ) -> Option<(RequestId, Rejection)> {
        if self.0.len() >= bounds.changes {
            return change.rejection(Rejection::TooMany);
        }
        let was_blocked = was_blocked || !self.0.is_empty();
        self.0.push_back(Waiting { change, since_ticks, was_blocked });
        None
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the next change that can be proposed. A change that had to wait must also satisfy `is_safe`.
    pub fn next(&mut self, is_safe: impl Fn(VoterChange) -> bool) -> Option<Change> {
        let at = self.0.iter().position(|waiting| !waiting.was_blocked || is_safe(waiting.change.voter_change()))?;
        self.0.remove(at).map(|waiting| waiting.change)
    }

    /// Drops the changes that have timed out, and returns rejections for the local ones.
    pub fn expire(&mut self, now_ticks: u64, hold_ticks: u32) -> Vec<(RequestId, Rejection)> {
        let is_over = |waiting: &mut Waiting| now_ticks - waiting.since_ticks > u64::from(hold_ticks);
        let over = std::iter::from_fn(|| self.0.pop_front_if(is_over));
        over.filter_map(|waiting| waiting.change.rejection(Rejection::NoLeader)).collect()
    }
}

impl Change {
    /// Returns the effect on the voters. An undecodable change has none, because Store rejects it.
    fn voter_change(&self) -> VoterChange {
        let data = match self {
            Change::Local { data, .. } => data,
            Change::Forwarded(message) => match message.entries.first() {
                Some(entry) => &entry.data,
                None => return VoterChange::Nothing,
            },
        };
        let Ok(change) = raftpb::ConfChange::decode(data.as_ref()) else { return VoterChange::Nothing };
        match change.r#type() {
            ConfChangeType::ConfChangeAddNode => VoterChange::Adds(MemberId(change.node_id)),
            ConfChangeType::ConfChangeRemoveNode => VoterChange::Removes(MemberId(change.node_id)),
            _ => VoterChange::Nothing,
        }
    }

    /// Returns the rejection for the client, if the change is local.
    fn rejection(&self, why: Rejection) -> Option<(RequestId, Rejection)> {
        match self {
            Change::Local { request, .. } => Some((*request, why)),
            Change::Forwarded(_) => None,
        }
    }
}

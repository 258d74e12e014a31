//! A copy of the state for metrics, status requests and decisions about compaction.

use std::collections::BTreeMap;

use crate::role::{Role, State};
use crate::{Index, MemberId, Raft, Stream, Term};

/// A point-in-time status of one member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// This member.
    pub id: MemberId,
    /// Its term.
    pub term: Term,
    /// The candidate that it voted for in that term, or [`MemberId::NONE`].
    pub vote: MemberId,
    /// The known leader, or [`MemberId::NONE`].
    pub leader: MemberId,
    /// Its role.
    pub role: Role,
    /// The lowest index in memory.
    pub first: Index,
    /// The last index.
    pub last: Index,
    /// Entries up to this index are on disk, and no write in flight can change them.
    pub durable: Index,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The last index passed to the Store.
    pub emitted: Index,
    /// The last index that the Store has applied.
    pub applied: Index,
    /// Payload bytes of the entries in memory.
    pub tail_bytes: usize,
    /// Appends that the Log has not acknowledged.
    pub appends_in_flight: usize,
    /// Voters of both halves of the configuration, sorted.
    pub voters: Vec<MemberId>,
    /// Learners, sorted.
    pub learners: Vec<MemberId>,
    /// Leader only: no change may be proposed before this index is applied.
    pub pending_change: Index,
    /// Leader only: the target of a leadership transfer, or [`MemberId::NONE`].
    pub transferee: MemberId,
    /// Leader only: every member, including this one.
    pub peers: BTreeMap<MemberId, PeerStatus>,
}

/// One peer as the leader sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerStatus {
    /// The peer's log is durable and matches the leader's up to this index.
    pub matched: Index,
    /// The next entry to be sent.
    pub next: Index,
    /// How entries are sent.
    pub stream: Stream,
    /// Nothing is sent until it answers.
    pub paused: bool,
    /// Has responded since the last quorum check.
    pub recent_active: bool,
    /// Whether it is a learner.
    pub learner: bool,
    /// Append messages not acknowledged.
    pub inflight_messages: usize,
    /// Payload bytes in them.
    pub inflight_bytes: usize,
}

impl Raft {
    /// See [`Status`].
    pub fn status(&self) -> Status {
        let mut status = Status {
            id: self.config.id,
            term: self.term,
            vote: self.vote,
            leader: self.leader(),
            role: self.state.role(),
            first: self.tail.first(),
            last: self.tail.last_index(),
            durable: self.tail.durable(),
            commit: self.commit,
            emitted: self.emitted,
            applied: self.applied,
            tail_bytes: self.tail.bytes(),
            appends_in_flight: self.writes.count(),
            voters: self.voters.voter_ids().into_iter().collect(),
            learners: self.voters.learner_ids().to_vec(),
            pending_change: Index(0),
            transferee: MemberId::NONE,
            peers: BTreeMap::new(),
        };
        if let State::Leader(leader) = &self.state {
            status.pending_change = leader.pending_change;
            status.transferee = leader.transferee;
            for (id, peer) in &leader.progress {
                let peer = PeerStatus {
                    matched: peer.matched,
                    next: peer.next,
                    stream: peer.stream,
                    paused: peer.is_paused(),
                    recent_active: peer.recent_active,
                    learner: peer.learner,
                    inflight_messages: peer.in_flight_messages(),
                    inflight_bytes: peer.in_flight_bytes(),
                };
                status.peers.insert(*id, peer);
            }
        }
        status
    }
}

/// Cheap accessors for single fields of [`Status`].
impl Raft {
    /// The leader of this term, or [`MemberId::NONE`].
    pub fn leader_id(&self) -> MemberId {
        self.leader()
    }

    /// Whether the known leader has sent nothing for the longest election timeout. A member that cannot campaign (a
    /// learner, or one without a configuration) never forgets its leader by itself.
    pub fn leader_is_silent(&self) -> bool {
        let is_led = matches!(self.state, State::Follower { leader } if leader != MemberId::NONE);
        is_led && self.election_elapsed >= 2 * self.config.election_ticks
    }

    /// Whether this member is transferring its leadership. It accepts no proposals meanwhile.
    pub fn is_transferring(&self) -> bool {
        self.transferee().is_some()
    }

    /// The target of this leader's transfer, if one is in progress.
    pub fn transferee(&self) -> Option<MemberId> {
        let State::Leader(leader) = &self.state else { return None };
        (leader.transferee != MemberId::NONE).then_some(leader.transferee)
    }

    /// This member's role.
    pub fn role(&self) -> Role {
        self.state.role()
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.term
    }

    /// Highest index known to be committed.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// This member.
    pub fn id(&self) -> MemberId {
        self.config.id
    }
}

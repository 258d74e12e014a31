//! The roles and their state. Changing the role drops the old role's state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::progress::Progress;
use crate::read::Reads;
use crate::retained::Retained;
use crate::{Index, MemberId, Term};

/// A member's role in its term.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Role {
    /// Follows a leader, or waits for one.
    #[default]
    Follower,
    /// Asks whether an election could be won.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Decides the order of entries.
    Leader,
}

/// A role with its state.
#[derive(Clone, Hash, Debug)]
pub(crate) enum State {
    /// `leader` may be unknown ([`MemberId::NONE`]).
    Follower {
        leader: MemberId,
    },
    /// `timed_out` has the votes of this member's campaign in the current term, if there was one.
    PreCandidate {
        votes: Votes,
        timed_out: Option<Votes>,
    },
    Candidate {
        votes: Votes,
    },
    Leader(Box<Leader>),
}

/// The first answer of each member counts.
pub(crate) type Votes = BTreeMap<MemberId, Ballot>;

/// One voter's answer to a campaign.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Ballot {
    Granted,
    Rejected,
}

/// The timers of a fast election, in subticks. They outlast changes of the role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FastElection {
    /// The time until the next pre-vote.
    pub(crate) delay: u32,
    /// The time until only the election timeout starts campaigns again.
    pub(crate) remaining: u32,
}

/// Whether a member's log may lack entries that it has acknowledged. See [`Raft::doubt_tail`](crate::Raft::doubt_tail).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum Doubt {
    /// There was no doubt, or a leader has settled it.
    #[default]
    Settled,
    /// The member helps only candidates that provably have all committed entries.
    Waiting,
    /// The member has stopped waiting, and votes as usual. Committed entries after this index may be lost.
    Abandoned(Index),
}

/// What a member in doubt has learned since its start.
#[derive(Clone, Hash, Debug, Default)]
pub(crate) struct Inquiry {
    pub(crate) doubt: Doubt,
    /// The last index at the start.
    pub(crate) last: Index,
    /// While the member lacks its vote: the highest term that it has heard of.
    pub(crate) highest_term: Option<Term>,
    /// The term in doubt, and an index that the lost log cannot have passed in that term.
    pub(crate) bound: (Term, Index),
    /// The term and index of an entry that is known to be committed.
    pub(crate) committed: (Term, Index),
    /// The term and index of each voter's last entry, after it has left the term in doubt.
    pub(crate) ends: BTreeMap<MemberId, (Term, Index)>,
    /// The peers that have taken part in an election.
    pub(crate) contacts: BTreeSet<MemberId>,
    /// Whether the member has ignored a leader, because it lacks its vote.
    pub(crate) has_ignored_leader: bool,
    /// The voters that have lost their data.
    pub(crate) excused: BTreeSet<MemberId>,
    /// The data of this member's latest proposals.
    pub(crate) proposals: VecDeque<Bytes>,
    pub(crate) ticks_left: Option<u32>,
}

/// The state of a leader.
#[derive(Clone, Hash, Debug)]
pub(crate) struct Leader {
    /// The progress of every member of the configuration, including this one while it is a member.
    pub(crate) progress: BTreeMap<MemberId, Progress>,
    pub(crate) reads: Reads,
    pub(crate) retained: Retained,
    /// The target of a leadership transfer, or [`MemberId::NONE`].
    pub(crate) transferee: MemberId,
    /// No change may be proposed before this index is applied.
    pub(crate) pending_change: Index,
    /// Payload bytes appended in this term and not yet applied here.
    pub(crate) uncommitted_bytes: usize,
    pub(crate) heartbeat_elapsed: u32,
    /// The next output must send entries or the commit index.
    pub(crate) broadcast: bool,
    /// Deferred commit notifications are sent with the next output.
    pub(crate) flush_commits: bool,
    /// The commit notification for some peer is deferred.
    pub(crate) has_deferred_commits: bool,
    /// The next output must send heartbeats.
    pub(crate) heartbeat: bool,
    /// The same for the voters alone, whose responses confirm reads.
    pub(crate) read_round: bool,
}

impl State {
    pub(crate) fn role(&self) -> Role {
        match self {
            State::Follower { .. } => Role::Follower,
            State::PreCandidate { .. } => Role::PreCandidate,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// The known leader of the term. `id` is this member's id.
    pub(crate) fn leader(&self, id: MemberId) -> MemberId {
        match self {
            State::Follower { leader } => *leader,
            State::PreCandidate { .. } | State::Candidate { .. } => MemberId::NONE,
            State::Leader(_) => id,
        }
    }
}

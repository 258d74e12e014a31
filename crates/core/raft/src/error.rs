//! The reasons for refusing a message, a proposal or a read.

use crate::{Index, MemberId, Term};

/// Why a message was refused. It had no effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    /// The kind is only used inside a member.
    LocalOnly,
    /// A response, proposal or read from a member outside the configuration.
    UnknownPeer,
    /// The receiver is another member, or the sender is missing or is this member.
    BadAddress,
    /// The fields contradict each other.
    Malformed,
    /// No correct member can have sent it to this one.
    Contradiction(Contradiction),
    /// A forwarded proposal or read cannot be accepted.
    Proposal(ProposeError),
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Refused::LocalOnly => f.write_str("a message of this kind never comes from a peer"),
            Refused::UnknownPeer => {
                f.write_str("a response, a proposal or a read from a member that is not in the configuration")
            }
            Refused::BadAddress => f.write_str("the message's sender or receiver is wrong"),
            Refused::Malformed => f.write_str("the message contradicts itself"),
            Refused::Contradiction(what) => write!(f, "the message violates the protocol: {what}"),
            Refused::Proposal(error) => write!(f, "a proposal forwarded by a peer: {error}"),
        }
    }
}

impl std::error::Error for Refused {}

/// Why a proposal or read cannot be accepted now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProposeError {
    /// No leader is known in this term.
    NoLeader,
    /// The request was dropped.
    Dropped(DropReason),
}

/// Why a request was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DropReason {
    /// Too much data is waiting to be committed and applied.
    TooMuchUncommitted,
    /// A leadership transfer is in progress.
    Transferring,
    /// This member still leads but is no longer a voter.
    Removed,
    /// Too many reads wait for a quorum.
    TooManyReads,
    /// The proposal is bound to a term in which this member does not lead.
    OtherTerm,
}

impl std::fmt::Display for ProposeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            ProposeError::NoLeader => "no leader is known",
            ProposeError::Dropped(DropReason::TooMuchUncommitted) => "too much uncommitted data",
            ProposeError::Dropped(DropReason::Transferring) => "leadership is being transferred",
            ProposeError::Dropped(DropReason::Removed) => "the leader is no longer a voter",
            ProposeError::Dropped(DropReason::TooManyReads) => "too many reads are waiting",
            ProposeError::Dropped(DropReason::OtherTerm) => "the proposal is bound to the leader of another term",
        })
    }
}

impl std::error::Error for ProposeError {}

/// Why no correct member can have sent a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Contradiction {
    /// A second leader in one term.
    TwoLeaders {
        /// The known leader of that term, possibly this member.
        known: MemberId,
        /// The term.
        term: Term,
    },
    /// A heartbeat commits an entry beyond the local log.
    CommitBeyondLog {
        /// The commit index in the heartbeat.
        commit: Index,
        /// The end of the log.
        last: Index,
    },
    /// A heartbeat commits an entry, although this member has acknowledged none in that term.
    CommitNotAcknowledged {
        /// The commit index in the heartbeat.
        commit: Index,
    },
    /// An entry or snapshot conflicts with a committed entry.
    CommittedReplaced {
        /// The conflicting index.
        index: Index,
        /// The local commit index.
        commit: Index,
    },
    /// An acknowledgement beyond the end of this leader's log.
    AckBeyondLog {
        /// The acknowledged index.
        index: Index,
        /// The end of the log.
        last: Index,
    },
    /// A read response from a member that is not the leader.
    NotTheLeader {
        /// The known leader.
        known: MemberId,
    },
}

impl std::fmt::Display for Contradiction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Contradiction::TwoLeaders { known, term } => {
                write!(f, "its sender claims to lead in term {term}, but {known:x} leads in that term")
            }
            Contradiction::CommitBeyondLog { commit, last } => write!(
                f,
                "it says that {commit} is committed here, but the log ends at {last}: was it lost or damaged? \
                 If it was, this member must be removed and added again"
            ),
            Contradiction::CommitNotAcknowledged { commit } => {
                write!(f, "it says that {commit} is committed here, but no entry was acknowledged in its term")
            }
            Contradiction::CommittedReplaced { index, commit } => {
                write!(f, "it has a different entry at {index}, but everything up to {commit} is committed here")
            }
            Contradiction::AckBeyondLog { index, last } => {
                write!(f, "it acknowledges {index}, but this leader's log ends at {last}")
            }
            Contradiction::NotTheLeader { known } => write!(f, "it answers a read, but the leader is {known:x}"),
        }
    }
}

//! The reasons for which Core rejects a request.

/// Why this member currently rejects a read or a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// There is no leader.
    NoLeader,
    /// A later term began without committing the proposal. It is safe to propose it again.
    Superseded,
    /// Too many entries are unapplied, or too many proposals are queued.
    TooMany,
    /// The request needs this member to be the leader.
    NotLeader,
    /// The read index is known, but Store did not reach it in time.
    NotApplied,
    /// No member has this id.
    NoSuchMember,
    /// The learner is too far behind the leader's log.
    LearnerNotReady,
    /// Too few voters have started to add another one.
    TooFewStarted,
}

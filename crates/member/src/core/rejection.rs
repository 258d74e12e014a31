//! The reasons for which Core rejects a request.

/// Why a read or a proposal is turned back by this member, just now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TurnedBack {
    /// Nobody leads.
    NoLeader,
    /// A later leader has taken over, and what was proposed before was never decided: it can be proposed again.
    Overtaken,
    /// Too much is committed and not yet applied, or waits to be proposed.
    TooMany,
    /// Only the leader may, and this member is not.
    NotLeader,
    /// How far a read must wait is known, but Store does not get there.
    NotApplied,
    /// No member has this id.
    NoSuchMember,
    /// The learner lacks too much of the log.
    LearnerNotReady,
    /// Too few voters have started for one more.
    TooFewStarted,
}

//! The errors that the handle returns to the edge.
use std::borrow::Cow;
use store::Refusal;
use thiserror::Error;

/// The reason why a request failed.
#[derive(Debug, Error)]
pub enum Error {
    /// The request is invalid in the replicated state. Every member comes to the same result.
    #[error("{}", .0.message())]
    Refused(#[from] Refusal),
    /// A temporary failure of this member. The client may retry.
    #[error("{}", .0.code_and_message().1)]
    Unavailable(Unavailable),
    /// Any other error. Its gRPC code is Unknown.
    #[error("{0}")]
    Other(String),
}

/// The reason why this member temporarily cannot serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// There is no leader.
    NoLeader,
    /// Only the leader can do this.
    NotLeader,
    /// The target of a transfer cannot become the leader.
    BadLeaderTransferee,
    /// The target did not take over in time.
    TransferTimeout,
    /// The request timed out.
    Timeout,
    /// The request timed out during a leader change.
    TimeoutLeaderFailed,
    /// The request timed out while this member was disconnected from the leader or from a quorum.
    TimeoutConnectionLost,
    /// This member did not apply the required entries in time.
    TimeoutWaitApplied,
    /// The request timed out, or the stream was ended, while this member was stalled.
    TimeoutStalled,
    /// This member is stalled. The request has had no effect.
    Stalled,
    /// This member has not caught up with a leader since its start. The request has had no effect.
    Starting,
    /// This member has had no leader for longer than an election takes. The request has had no effect.
    Leaderless,
    /// The request needs a write, and the disk is full.
    DiskFull,
    /// The learner is too far behind to be promoted.
    LearnerNotReady,
    /// Too few voters are reachable for a membership change.
    Unhealthy,
    /// Too many requests are queued.
    TooManyRequests,
    /// The member is stopping.
    Stopped,
}

const FAILED_PRECONDITION: u8 = 9;
const UNAVAILABLE: u8 = 14;
const UNKNOWN: u8 = 2;

impl Unavailable {
    /// Whether the request has timed out. It may still take effect.
    pub fn is_timeout(self) -> bool {
        use Unavailable as U;
        matches!(
            self,
            U::TransferTimeout
                | U::Timeout
                | U::TimeoutLeaderFailed
                | U::TimeoutConnectionLost
                | U::TimeoutWaitApplied
                | U::TimeoutStalled
        )
    }

    /// The gRPC code and message, as etcd sends them. "Too many requests" has the code Unknown.
    fn code_and_message(self) -> (u8, &'static str) {
        use Unavailable as U;
        match self {
            U::NoLeader => (UNAVAILABLE, "etcdserver: no leader"),
            U::NotLeader => (FAILED_PRECONDITION, "etcdserver: not leader"),
            U::BadLeaderTransferee => (FAILED_PRECONDITION, "etcdserver: bad leader transferee"),
            U::TransferTimeout => (UNKNOWN, "etcdserver: request timed out, leader transfer took too long"),
            U::Timeout => (UNAVAILABLE, "etcdserver: request timed out"),
            U::TimeoutLeaderFailed => {
                (UNAVAILABLE, "etcdserver: request timed out, possibly due to previous leader failure")
            }
            U::TimeoutConnectionLost => (UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost"),
            U::TimeoutWaitApplied => {
                (UNAVAILABLE, "etcdserver: request timed out, waiting for the applied index took too long")
            }
            U::TimeoutStalled => (UNAVAILABLE, "etcdserver: request timed out, this member makes no progress"),
            U::Stalled => (UNAVAILABLE, proto::status::STALLED),
            U::Starting => (UNAVAILABLE, proto::status::STARTING),
            U::Leaderless => (UNAVAILABLE, proto::status::LEADERLESS),
            U::DiskFull => (UNAVAILABLE, proto::status::DISK_FULL),
            U::LearnerNotReady => {
                (FAILED_PRECONDITION, "etcdserver: can only promote a learner member which is in sync with leader")
            }
            U::Unhealthy => (UNAVAILABLE, "etcdserver: unhealthy cluster"),
            U::TooManyRequests => (UNKNOWN, "etcdserver: too many requests"),
            U::Stopped => (UNAVAILABLE, "etcdserver: server stopped"),
        }
    }
}

impl From<Unavailable> for Error {
    fn from(reason: Unavailable) -> Error {
        Error::Unavailable(reason)
    }
}

impl From<auth::Error> for Error {
    fn from(error: auth::Error) -> Error {
        match error {
            auth::Error::NoTokens => Refusal::AuthFailed.into(),
            auth::Error::Failed(text) => Error::Other(text),
        }
    }
}

impl Error {
    /// The gRPC code on the wire.
    pub fn code(&self) -> u8 {
        match self {
            Error::Refused(refusal) => refusal.code(),
            Error::Unavailable(reason) => reason.code_and_message().0,
            Error::Other(_) => UNKNOWN,
        }
    }

    /// The gRPC message.
    pub fn message(&self) -> Cow<'_, str> {
        match self {
            Error::Refused(refusal) => refusal.message().into(),
            Error::Unavailable(reason) => reason.code_and_message().1.into(),
            Error::Other(text) => text.into(),
        }
    }
}

//! The kinds of errors. etcd's gRPC codes are ambiguous, so most kinds are derived from the message.

use proto::status::{LEADERLESS, MEMORY_EXHAUSTED, NO_CONNECTION, STALLED, STARTING};
use tonic::Code;

use crate::transport::HTTP_ERROR;

/// The cause of an [`Error`](crate::Error), for matching.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The client's settings or TLS files cannot be used, or it has refused an argument.
    Config,
    /// A member has refused an argument.
    InvalidArgument,
    /// The member does not serve this call: it is too old, or a learner.
    Unsupported,
    /// The request exceeds `--max-request-bytes`.
    RequestTooLarge,
    /// The request or its response exceeds a limit of gRPC. The error does not tell which.
    MessageTooLarge,
    /// The member is starting or stalled. The request was not processed.
    NotReady,
    /// The connection, an intermediary or the member failed, before or during the call.
    Unavailable,
    /// The client or the member has stopped waiting.
    Timeout,
    /// The member is overloaded.
    TooManyRequests,
    /// The member knows no leader of the cluster.
    NoLeader,
    /// Only the leader of the cluster serves this call.
    NotLeader,
    /// The cluster is over its quota.
    NoSpace,
    /// The cluster has a `CORRUPT` alarm.
    Corrupt,
    /// The revision has been compacted.
    Compacted,
    /// The revision does not exist yet.
    FutureRevision,
    /// A put that keeps the value or the lease has found no key.
    KeyNotFound,
    /// A transaction writes a key twice.
    DuplicateKey,
    /// A transaction exceeds `--max-txn-ops`.
    TooManyOperations,
    /// The lease has ended, or has never existed.
    LeaseNotFound,
    /// The lease id is in use.
    LeaseExists,
    /// The session has ended, or its key was deleted from the queue of a lock or an election.
    SessionLost,
    /// The candidate no longer leads the election.
    LeadershipLost,
    /// The name or the password is wrong.
    AuthFailed,
    /// The user name is missing, or the token is not valid.
    Unauthenticated,
    /// The user lacks a permission.
    PermissionDenied,
    /// Authentication is disabled.
    AuthNotEnabled,
    /// Authentication needs the user `root` with the role `root`.
    RootRequired,
    /// The user name is in use.
    UserExists,
    /// There is no such user.
    UserNotFound,
    /// The role name is in use.
    RoleExists,
    /// There is no such role.
    RoleNotFound,
    /// The role or permission to revoke was not granted.
    NotGranted,
    /// The member id or a peer URL is in use.
    MemberExists,
    /// There is no such member.
    MemberNotFound,
    /// The member to promote is already a voter.
    NotLearner,
    /// The learner to promote has not caught up.
    LearnerNotReady,
    /// The cluster has its maximum of learners.
    TooManyLearners,
    /// Too few members are running for a change of the membership.
    Unhealthy,
    /// The member belongs to another cluster.
    ClusterMismatch,
    /// A downgrade is already enabled.
    DowngradeInProgress,
    /// There is no downgrade to cancel.
    NoDowngrade,
    /// Any other error. A later version may give it a kind of its own.
    Other,
}

impl ErrorKind {
    /// Whether the same call may succeed soon. Before repeating a write, check
    /// [`Error::is_outcome_unknown`](crate::Error::is_outcome_unknown).
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::NotReady | Self::Unavailable | Self::Timeout | Self::TooManyRequests | Self::NoLeader)
    }

    pub(crate) fn of(code: Code, message: &str) -> ErrorKind {
        // The cancel reason of a watch has the gRPC code before the message.
        let message = message.split_once(" desc = ").map_or(message, |(_, message)| message);
        known(message).unwrap_or(match (code, message) {
            (_, SESSION_LOST) => Self::SessionLost,
            (_, LEADERSHIP_LOST) => Self::LeadershipLost,
            (Code::Unavailable, STARTING | STALLED | LEADERLESS | NO_CONNECTION) => Self::NotReady,
            _ if message.strip_prefix(HTTP_ERROR).is_some_and(|status| status.starts_with(": 5")) => Self::Unavailable,
            (Code::DeadlineExceeded, _) | (_, "context deadline exceeded") => Self::Timeout,
            _ if message.starts_with("etcdserver: request timed out") => Self::Timeout,
            (Code::Unavailable | Code::Cancelled, _) | (_, "raft proposal dropped") => Self::Unavailable,
            (Code::ResourceExhausted, MEMORY_EXHAUSTED) => Self::TooManyRequests,
            (Code::ResourceExhausted, _) if message.contains("message larger than max") => Self::MessageTooLarge,
            (Code::InvalidArgument, _) => Self::InvalidArgument,
            (Code::PermissionDenied, _) => Self::PermissionDenied,
            (Code::Unauthenticated, _) => Self::Unauthenticated,
            (Code::Unimplemented, _) => Self::Unsupported,
            _ => Self::Other,
        })
    }
}

/// Sent for an unknown lease.
pub(crate) const LEASE_NOT_FOUND: &str = "etcdserver: requested lease not found";
/// Sent when the revision of a watch or read has been compacted.
pub const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// Sent for a future revision.
pub const FUTURE_REVISION: &str = "etcdserver: mvcc: required revision is a future revision";

/// Sent to clients that require a leader while there is none.
pub(crate) const NO_LEADER: &str = "etcdserver: no leader";

pub(crate) const SESSION_LOST: &str = "the session has ended, or its key was deleted; create a new session";
pub(crate) const LEADERSHIP_LOST: &str = "this candidate no longer leads the election; campaign again";

/// The messages that etcd's client turns into typed errors, and prints bare.
pub(crate) fn known(message: &str) -> Option<ErrorKind> {
    Some(match message {
        "etcdserver: key is not provided" => ErrorKind::InvalidArgument,
        "etcdserver: key not found" => ErrorKind::KeyNotFound,
        "etcdserver: value is provided" => ErrorKind::InvalidArgument,
        "etcdserver: lease is provided" => ErrorKind::InvalidArgument,
        "etcdserver: too many operations in txn request" => ErrorKind::TooManyOperations,
        "etcdserver: duplicate key given in txn request" => ErrorKind::DuplicateKey,
        "etcdserver: invalid sort option" => ErrorKind::InvalidArgument,
        COMPACTED => ErrorKind::Compacted,
        FUTURE_REVISION => ErrorKind::FutureRevision,
        "etcdserver: mvcc: database space exceeded" => ErrorKind::NoSpace,
        LEASE_NOT_FOUND => ErrorKind::LeaseNotFound,
        "etcdserver: lease already exists" => ErrorKind::LeaseExists,
        "etcdserver: too large lease TTL" => ErrorKind::InvalidArgument,
        "etcdserver: member ID already exist" => ErrorKind::MemberExists,
        "etcdserver: Peer URLs already exists" => ErrorKind::MemberExists,
        "etcdserver: re-configuration failed due to not enough started members" => ErrorKind::Unhealthy,
        "etcdserver: given member URLs are invalid" => ErrorKind::InvalidArgument,
        "etcdserver: member not found" => ErrorKind::MemberNotFound,
        "etcdserver: can only promote a learner member" => ErrorKind::NotLearner,
        "etcdserver: can only promote a learner member which is in sync with leader" => ErrorKind::LearnerNotReady,
        "etcdserver: too many learner members in cluster" => ErrorKind::TooManyLearners,
        "etcdserver: cluster ID mismatch" => ErrorKind::ClusterMismatch,
        "etcdserver: request is too large" => ErrorKind::RequestTooLarge,
        "etcdserver: too many requests" => ErrorKind::TooManyRequests,
        "etcdserver: root user does not exist" => ErrorKind::RootRequired,
        "etcdserver: root user does not have root role" => ErrorKind::RootRequired,
        "etcdserver: user name already exists" => ErrorKind::UserExists,
        "etcdserver: user name is empty" => ErrorKind::Unauthenticated,
        "etcdserver: user name not found" => ErrorKind::UserNotFound,
        "etcdserver: role name already exists" => ErrorKind::RoleExists,
        "etcdserver: role name not found" => ErrorKind::RoleNotFound,
        "etcdserver: role name is empty" => ErrorKind::InvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password" => ErrorKind::AuthFailed,
        "etcdserver: permission denied" => ErrorKind::PermissionDenied,
        "etcdserver: role is not granted to the user" => ErrorKind::NotGranted,
        "etcdserver: permission is not granted to the role" => ErrorKind::NotGranted,
        "etcdserver: authentication is not enabled" => ErrorKind::AuthNotEnabled,
        "etcdserver: invalid auth token" => ErrorKind::Unauthenticated,
        "etcdserver: invalid auth management" => ErrorKind::RootRequired,
        "etcdserver: revision of auth store is old" => ErrorKind::Unauthenticated,
        NO_LEADER => ErrorKind::NoLeader,
        "etcdserver: not leader" => ErrorKind::NotLeader,
        "etcdserver: leader changed" => ErrorKind::Unavailable,
        "etcdserver: not capable" => ErrorKind::Unsupported,
        "etcdserver: server stopped" => ErrorKind::Unavailable,
        "etcdserver: request timed out" => ErrorKind::Timeout,
        "etcdserver: request timed out, possibly due to previous leader failure" => ErrorKind::Timeout,
        "etcdserver: request timed out, possibly due to connection lost" => ErrorKind::Timeout,
        "etcdserver: unhealthy cluster" => ErrorKind::Unhealthy,
        "etcdserver: corrupt cluster" => ErrorKind::Corrupt,
        "etcdserver: rpc not supported for learner" => ErrorKind::Unsupported,
        "etcdserver: bad leader transferee" => ErrorKind::InvalidArgument,
        "etcdserver: wrong downgrade target version format" => ErrorKind::InvalidArgument,
        "etcdserver: invalid downgrade target version" => ErrorKind::InvalidArgument,
        "etcdserver: cluster version not found during downgrade" => ErrorKind::Unavailable,
        "etcdserver: cluster has a downgrade job in progress" => ErrorKind::DowngradeInProgress,
        "etcdserver: no inflight downgrade job" => ErrorKind::NoDowngrade,
        _ => return None,
    })
}

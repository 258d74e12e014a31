//! gRPC's status codes by name, and Quorate's own messages. Those of Unavailable guarantee that a call has had no effect.

/// The member has not caught up with a leader since its start.
pub const STARTING: &str = "etcdserver: member is not ready: it waits for a quorum after a restart";
/// The member makes no progress, but a majority does.
pub const STALLED: &str = "etcdserver: member is not ready: it makes no progress";
/// The member has lost its leader, and does not know whether a majority continues.
pub const LEADERLESS: &str = "etcdserver: member is not ready: it has no leader";
/// Replaces these three where etcd's Go client would not repeat the call after them.
pub const NO_CONNECTION: &str = "there is no connection available";
/// The member cannot write. Its status has this among the errors.
pub const DISK_FULL: &str =
    "etcdserver: no space left on device: this member is waiting for free space in its data directory";
/// With ResourceExhausted: the member is at its limit of memory for requests.
pub const MEMORY_EXHAUSTED: &str = "etcdserver: too much memory is held by open calls and unfinished requests";

/// The names that Go prints in errors and metrics, indexed by code.
pub const CODE_NAMES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

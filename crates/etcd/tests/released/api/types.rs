//! Fields, variants, traits and constants.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use client::etcdserverpb as pb;
use client::relay::*;
use client::*;
use tokio::io::{AsyncRead, AsyncWrite};

use super::checks::*;

traits! {
    [Send + Sync + Unpin] Client, Connector, Destination, Election, Events, KeepAlive, Kv, Leadership, Listing,
        MutexGuard, Observer, Responses, Session, Snapshot, Stream, Txn, Waiter, WatchStream, Watcher;
    [Send + Sync + Unpin + UnwindSafe + RefUnwindSafe] Call, Compare, Config, ConnectError, Credentials, Error,
        ErrorKind, Kind, Op, Page, Pair, Requests, Route, Status, Tls, Trouble, Turn, TxnOutcome;
    [Send + Unpin] Reply, Unread;
    [Debug] Connector, Events, KeepAlive, Leadership, Listing, MutexGuard, Observer, Reply, Requests, Responses,
        Snapshot, Turn, Unread, Waiter, WatchStream, Watcher;
    [Clone] Call;
    [Clone + Debug] Client, Config, Credentials, Destination, Election, Kv, Page, Session, Txn;
    [Clone + Debug + PartialEq] Compare, Op, TxnOutcome;
    [Clone + Debug + Eq] ConnectError, Error, Pair, Status, Tls, Trouble;
    [Copy + Debug + Eq + Hash] ErrorKind, Kind, Route;
    [Default] Tls;
    [Display] Status;
    [std::error::Error] ConnectError, Error;
    [AsyncRead + AsyncWrite + Debug] Stream;
}

inferred!(Error, ConnectError, Status);

structs! {
    Config { endpoints: Vec<String>, tls: Option<Tls>, connect_timeout: Duration, keep_alive_time: Duration,
        keep_alive_timeout: Duration, timeout: Option<Duration>, require_leader: bool, request_bytes_max: usize,
        response_bytes_max: usize, credentials: Option<Credentials> }
    Tls { authorities: Option<PathBuf>, pair: Option<Pair>, server_name: Option<String>, skip_verification: bool }
    Pair { certificate: PathBuf, key: PathBuf }
    Trouble { endpoint: String, answered: bool, reason: String }
    Status { code: Code, message: String }
    Page { text: String, date: Option<SystemTime>, certificate: Option<(String, i64)> }
    Route { kind: Kind, owner: Option<u64> }
    Call { path: &'static str, metadata: Vec<(&'static str, Bytes)>, deadline: Option<tokio::time::Instant>,
        is_repeatable: bool }
}

functions! {
    Compare(pb::Compare) -> Compare;
    Op(pb::request_op::Request) -> Op;
    TxnOutcome(pb::TxnResponse) -> TxnOutcome;
}

const _: fn(Turn) = |Turn { waited, own, .. }| {
    has_type!(waited => bool, own => pb::RangeResponse);
};

enums! {
    Error { Config(String), Tls(String), Deadline { troubles: Vec<Trouble> }, Status(Status) }
    ConnectError { Socket(String), Tls(String) }
    Credentials { User { name: String, password: String }, Token(String) }
    Reply { Whole(Bytes), Unread(Box<Unread>) }
}

numbered! {
    Kind { Brief = 0, Narrow = 1, Renewal = 2, Lasting = 3, Download = 4 }
}

// Only a type and itself convert by `identity`.
functions! { for<K, V>
    std::convert::identity(Bytes) -> bytes::Bytes;
    std::convert::identity(Bytes) -> prost::bytes::Bytes;
    std::convert::identity(Code) -> tonic::Code;
    std::convert::identity(Result<u8>) -> std::result::Result<u8, Error>;
    std::convert::identity(CompareResult) -> pb::compare::CompareResult;
    std::convert::identity(EventType) -> mvccpb::event::EventType;
    std::convert::identity(Event) -> mvccpb::Event;
    std::convert::identity(KeyValue) -> mvccpb::KeyValue;
}

#[test]
fn constants_keep_their_values() {
    const TEXTS: [&str; 3] = [API_VERSION, COMPACTED, FUTURE_REVISION];
    const TIMES: [Duration; 3] = [KEEP_ALIVE_TIME_MIN, KEEP_ALIVE_NEVER, HEDGE_DELAY];
    const WINDOWS: [usize; 3] = [Kind::Narrow.window_bytes(), Kind::Brief.window_bytes(), Kind::Lasting.window_bytes()];
    let from_key: Bytes = const { range::FROM_KEY };
    assert_eq!(TEXTS[0], "3.7");
    assert_eq!(TEXTS[1], "etcdserver: mvcc: required revision has been compacted");
    assert_eq!(TEXTS[2], "etcdserver: mvcc: required revision is a future revision");
    assert_eq!(TIMES.map(|time| time.as_millis()), [10_000, 365 * 86_400_000, 1250]);
    assert_eq!(WINDOWS, [64 << 10, 1 << 20, 4 << 20]);
    assert_eq!(from_key, "\0");
}

#[test]
fn error_kinds_keep_their_numbers() {
    use ErrorKind::*;
    #[rustfmt::skip]
    let kinds = [
        Config, InvalidArgument, Unsupported, RequestTooLarge, MessageTooLarge, NotReady, Unavailable, Timeout,
        TooManyRequests, NoLeader, NotLeader, NoSpace, Corrupt, Compacted, FutureRevision, KeyNotFound, DuplicateKey,
        TooManyOperations, LeaseNotFound, LeaseExists, SessionLost, LeadershipLost, AuthFailed, Unauthenticated,
        PermissionDenied, AuthNotEnabled, RootRequired, UserExists, UserNotFound, RoleExists, RoleNotFound, NotGranted,
        MemberExists, MemberNotFound, NotLearner, LearnerNotReady, TooManyLearners, Unhealthy, ClusterMismatch,
        DowngradeInProgress, NoDowngrade, Other,
    ];
    assert_eq!(kinds.map(|kind| kind as usize).to_vec(), Vec::from_iter(0..42));
}

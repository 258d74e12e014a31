//! The interface through which the peer transport calls the local member.

use std::pin::Pin;
use std::{fmt, io};

use bytes::Bytes;
use member::core::{Forwarder, Process};
use member::history::HistorySummary;
use member::ids::{Index, MemberId};
use member::rejoin::{Refusal, Request};
use proto::etcdserverpb::Member;
use raft::{Message, SnapshotMeta, SnapshotOutcome};

/// A boxed future.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The local member. Its methods are called on the transport's threads, and may block only where documented.
pub trait Local: Send + Sync + 'static {
    /// Delivers a message to raft. Must not block.
    fn deliver(&self, message: Message);
    /// Runs `work` and processes the messages that it delivers as one batch. Must not block.
    fn gather(&self, work: &mut dyn FnMut()) {
        work();
    }
    /// The same for the thread that only receives appends. May block while the entries are written.
    fn gather_appends(&self, work: &mut dyn FnMut()) {
        self.gather(work);
    }
    /// Reports that messages to member `id` were lost. Must not block.
    fn unreachable(&self, id: MemberId);
    /// Reports that the process of member `id` seems to have exited: its streams in both directions have closed, and it
    /// accepts no new one. The report is repeated after each further attempt. Must not block.
    fn down(&self, _id: MemberId) {}
    /// Reports that a stream from member `id` is open. Must not block.
    fn up(&self, _id: MemberId, _process: Process) {}
    /// Reports that a long append is arriving. The report is repeated while data flows. Must not block.
    fn receiving(&self) {}
    /// Reports that no lease request to member `id` gets a response. The report is repeated. Must not block.
    fn cannot_forward(&self, _id: MemberId) {}
    /// Whether this member does not vote until it hears from voter `id`.
    fn awaits(&self, _id: MemberId) -> bool {
        false
    }
    /// Reports that the process at the URL of such a voter has lost its data. Must not block.
    fn data_lost(&self, _id: MemberId) {}
    /// Reports the result of sending a snapshot. Must not block.
    fn snapshot_sent(&self, id: MemberId, outcome: SnapshotOutcome);
    /// The peer `by` reports that this member was removed.
    fn removed(&self, by: MemberId);
    /// The process at the URL of member `id` proves that its cluster has replaced this one. Must not block.
    fn replaced(&self, _id: MemberId) {}
    /// The id of a member of each cluster that this one has replaced, and that must stop.
    fn predecessors(&self) -> &[u64] {
        &[]
    }
    /// During this member's first start, the peer at `url` reports that it has run before. Its data is lost, so it must
    /// exit.
    fn has_run(&self, url: &str, me: store::roster::Member);
    /// Creates a snapshot of the current state for sending. May block.
    fn snapshot(&self) -> io::Result<SnapshotBody>;
    /// The applied index, or `None` if a CORRUPT alarm concerns this member. No repair may copy its data then.
    fn trusted_index(&self) -> Option<Index> {
        None
    }
    /// Opens the sink for an incoming snapshot. `message_data` is [`SnapshotBody::data`] from its message. May block.
    fn receive_snapshot(&self, index: Index, message_data: Bytes) -> io::Result<Box<dyn SnapshotSink>>;
    /// Releases one received copy of a snapshot that will not be installed. May block.
    fn discard_snapshot(&self, index: Index);
    /// The member list, sorted by id.
    fn members(&self) -> Vec<Member>;
    /// What this member tells its peers about its history.
    fn summary(&self) -> HistorySummary {
        HistorySummary::default()
    }
    /// Whether a member was removed from the cluster.
    fn is_removed(&self, id: MemberId) -> bool;
    /// All removed ids.
    fn removed_ids(&self) -> Vec<MemberId> {
        Vec::new()
    }
    /// As the leader, replaces a member that has lost its data. Returns its new id.
    fn rejoin(&self, _request: Request) -> BoxFuture<Result<MemberId, RejoinError>> {
        Box::pin(async { Err(RejoinError::Unsupported) })
    }
    /// The version the cluster agreed on.
    fn cluster_version(&self) -> Option<String>;
    /// Whether a downgrade is in progress, read linearizably. The error text is sent to the peer.
    fn downgrade_enabled(&self) -> BoxFuture<Result<bool, String>>;
    /// Promotes a learner, through the leader if necessary. `token` identifies the caller. Returns the new member list.
    fn promote(&self, id: MemberId, token: Option<Bytes>) -> BoxFuture<Result<Vec<Member>, PromoteError>>;
    /// Hashes the keys up to a revision (0: the current one). The error text is sent to the peer. May block.
    fn hash_kv(&self, revision: i64) -> Result<HashKv, String>;
    /// The encoded hash chain of this member, or `None` if it has none to compare.
    fn chain(&self) -> Option<Vec<u8>> {
        None
    }
    /// Renews a lease on the leader. Returns the TTL in seconds.
    fn keep_alive(&self, id: i64, forwarder: Option<Forwarder>) -> BoxFuture<Result<i64, LeaseError>>;
    /// Returns the remaining time of a lease on the leader.
    fn time_to_live(&self, id: i64, keys: bool) -> BoxFuture<Result<RemainingLease, LeaseError>>;
}

/// Passes a snapshot's body, piece by piece, to a callback.
pub type SnapshotWriter = Box<dyn FnOnce(&mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> + Send>;

/// A snapshot to be sent.
pub struct SnapshotBody {
    /// The snapshot's log position. It may be later than the one that raft requested.
    pub meta: SnapshotMeta,
    /// The v2 store, which etcd up to 3.6 expects in the message itself.
    pub data: Bytes,
    /// The size of the body, for logging and metrics.
    pub size_bytes: u64,
    /// Produces the body, on a thread that may block.
    pub write: SnapshotWriter,
}

/// Stores a snapshot's body. If it is dropped before [`SnapshotSink::finish`], it leaves no files.
pub trait SnapshotSink: Send {
    /// Appends bytes. May block.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Makes the complete body durable under its final name. May block.
    fn finish(self: Box<Self>) -> io::Result<()>;
}

/// Hash of a member's keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HashKv {
    /// CRC-32C over keys and values.
    pub hash: u32,
    /// History below this revision is compacted.
    pub compact_revision: i64,
    /// The last revision that the hash covers.
    pub hash_revision: i64,
    /// The member's current revision.
    pub revision: i64,
}

/// The remaining time of a lease.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RemainingLease {
    /// The remaining seconds, or -1 if the lease does not exist.
    pub ttl: i64,
    /// The granted TTL in seconds.
    pub granted_ttl: i64,
    /// The attached keys, if requested.
    pub keys: Vec<Bytes>,
}

/// Why promoting a learner failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PromoteError {
    /// There is no such member.
    NotFound,
    /// The member is already a voter.
    NotLearner,
    /// The learner is too far behind the leader.
    NotReady,
    /// Any other error.
    Other(String),
}

impl fmt::Display for PromoteError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            PromoteError::NotFound => "membership: ID not found",
            PromoteError::NotLearner => "membership: can only promote a learner member",
            PromoteError::NotReady => "etcdserver: can only promote a learner member which is in sync with leader",
            PromoteError::Other(message) => message,
        })
    }
}

/// Why a member that has lost its data gets no new id from a peer. Of the errors of several peers, the least explains
/// the most. The names are part of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum RejoinError {
    /// The leader has refused.
    #[error("{reason}")]
    Refused {
        /// The text of a [`Refusal`].
        reason: String,
        /// See [`Refusal::is_final`].
        is_final: bool,
    },
    /// The peer knows no leader.
    #[error("{}", Refusal::NoQuorum)]
    NoLeader,
    /// The request or a proposal has failed.
    #[error("{0}")]
    Failed(String),
    /// The peer does not know the request.
    #[error("the leader runs etcd or a version without --auto-rejoin: upgrade it, or use `etcdctl move-leader`")]
    Unsupported,
    /// This other member leads.
    #[error("the leader, member {0:x}, has not answered")]
    NotLeader(u64),
}

impl RejoinError {
    /// Whether the requester gives up if this error persists.
    pub fn is_final(&self) -> bool {
        matches!(self, RejoinError::Refused { is_final: true, .. } | RejoinError::Unsupported)
    }
}

impl From<Refusal> for RejoinError {
    fn from(refusal: Refusal) -> RejoinError {
        RejoinError::Refused { reason: refusal.to_string(), is_final: refusal.is_final() }
    }
}

/// Why a lease request failed on the member that received it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseError {
    /// There is no such lease.
    NotFound,
    /// The member timed out while applying committed entries.
    ApplyTimeout,
    /// The member is not the leader.
    NotPrimary,
    /// Any other error.
    Other(String),
}

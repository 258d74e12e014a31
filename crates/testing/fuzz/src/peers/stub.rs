//! A stub of the member behind the peer port. It returns fixed responses and records what it receives.

use super::timeout::with_timeout;
use bytes::Bytes;
use member::ids::{Index, MemberId, Term};
use parking_lot::{Mutex, MutexGuard};
use peer::{
    BoxFuture, HashKv, Identity, LeaseError, Local, Peers, PromoteError, RemainingLease, SnapshotBody, SnapshotSink,
    Timeouts,
};
use proto::etcdserverpb::Member;
use raft::{Message, SnapshotMeta, SnapshotOutcome};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;

/// The id of the cluster in the corpus. All ids are derived from its three addresses (127.0.0.1:23011, :23012 and
/// :23013) and its token, `doors`.
pub const CLUSTER: u64 = 0x832d_3fb3_7aa0_e858;
/// The ids of this member and its peers.
pub const ME: MemberId = MemberId(0x434f_a4dc_9dce_2411);
pub const OTHERS: [MemberId; 2] = [MemberId(0x58a2_f445_00be_70f3), MemberId(0x7793_2ddc_7287_c952)];
/// A removed member.
const REMOVED: MemberId = MemberId(0xdead);
/// Longer than any input runs, so that timers cause no redials.
const NEVER: Duration = Duration::from_secs(3_600);

/// What the stub has received.
#[derive(Default)]
pub struct Received {
    /// Raft messages, in order of arrival.
    pub messages: Vec<Message>,
    /// Completed snapshots, each as metadata and image.
    pub snapshots: Vec<(Bytes, Vec<u8>)>,
}

pub struct Stub {
    received: Mutex<Received>,
    /// Snapshots that are being received.
    open: watch::Sender<usize>,
    /// The outcome of sending a snapshot.
    pub sent: watch::Sender<Option<bool>>,
}

impl Stub {
    pub fn new() -> Arc<Stub> {
        Arc::new(Stub { received: Mutex::default(), open: watch::Sender::new(0), sent: watch::Sender::new(None) })
    }

    fn lock(&self) -> MutexGuard<'_, Received> {
        self.received.lock()
    }

    /// Waits until no snapshot is in progress, then takes what was received.
    pub async fn received(&self) -> Received {
        let mut open = self.open.subscribe();
        with_timeout("receiving", open.wait_for(|open| *open == 0)).await.expect("the sender is alive");
        std::mem::take(&mut *self.lock())
    }
}

/// The stub's links to its peers, at `url` if given. `interval` is the interval of redials and probes.
pub fn peers(stub: &Arc<Stub>, url: Option<&str>, interval: Option<Duration>) -> Peers {
    let identity =
        Identity { member_id: ME, cluster_id: CLUSTER, peer_urls: vec!["http://127.0.0.1:23011".to_owned()] };
    let every = interval.unwrap_or(NEVER);
    let timeouts = Timeouts { redial: every, probe: every, ..Timeouts::new(Duration::from_secs(1)) };
    let peers =
        Peers::new(identity, timeouts, Arc::new(StubLocal(stub.clone())), Handle::current(), net::Dialer::default());
    let urls: Vec<String> = url.into_iter().map(str::to_owned).collect();
    // Only one peer at `url`, because several would get each other's responses.
    let others = if url.is_some() { &OTHERS[..1] } else { &OTHERS };
    peers.set_remotes(others.iter().map(|&id| (id, urls.clone())).collect());
    peers
}

/// A snapshot sink. The snapshot counts as in progress until the sink is dropped.
struct Sink {
    stub: Arc<Stub>,
    metadata: Bytes,
    bytes: Vec<u8>,
}

impl SnapshotSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        let snapshot = (std::mem::take(&mut self.metadata), std::mem::take(&mut self.bytes));
        self.stub.lock().snapshots.push(snapshot);
        Ok(())
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.stub.open.send_modify(|open| *open -= 1);
    }
}

/// Implements [`Local`]. It holds an `Arc`, so that each sink can have a clone.
struct StubLocal(Arc<Stub>);

impl Local for StubLocal {
    fn deliver(&self, message: Message) {
        assert!(!message.kind.is_local() && message.to == ME, "{message:?} must not reach raft");
        self.0.lock().messages.push(message);
    }

    fn unreachable(&self, _: MemberId) {}

    fn snapshot_sent(&self, _: MemberId, outcome: SnapshotOutcome) {
        self.0.sent.send_replace(Some(outcome == SnapshotOutcome::Delivered));
    }

    fn removed(&self, _by: MemberId) {}

    fn has_run(&self, _: &str, _: store::roster::Member) {}

    fn snapshot(&self) -> io::Result<SnapshotBody> {
        Ok(SnapshotBody {
            meta: SnapshotMeta { index: Index(42), term: Term(3), ..SnapshotMeta::default() },
            data: Bytes::from_static(b"beside"),
            size_bytes: 6,
            write: Box::new(|sink| sink(b"a body")),
        })
    }

    fn receive_snapshot(&self, _: Index, metadata: Bytes) -> io::Result<Box<dyn SnapshotSink>> {
        self.0.open.send_modify(|open| *open += 1);
        Ok(Box::new(Sink { stub: self.0.clone(), metadata, bytes: Vec::new() }))
    }

    fn discard_snapshot(&self, _: Index) {}

    fn members(&self) -> Vec<Member> {
        let member = |MemberId(id)| Member { id, name: "m".to_owned(), ..Member::default() };
        [ME, OTHERS[0], OTHERS[1]].map(member).to_vec()
    }

    fn is_removed(&self, id: MemberId) -> bool {
        id == REMOVED
    }

    fn cluster_version(&self) -> Option<String> {
        Some("3.5.0".to_owned())
    }

    fn downgrade_enabled(&self) -> BoxFuture<Result<bool, String>> {
        Box::pin(std::future::ready(Ok(true)))
    }

    fn promote(&self, id: MemberId, _: Option<Bytes>) -> BoxFuture<Result<Vec<Member>, PromoteError>> {
        Box::pin(std::future::ready(match id {
            ME => Err(PromoteError::NotLearner),
            id if id == OTHERS[0] => Err(PromoteError::NotReady),
            id if id == OTHERS[1] => Ok(self.members()),
            _ => Err(PromoteError::NotFound),
        }))
    }

    fn hash_kv(&self, revision: i64) -> Result<HashKv, String> {
        match revision {
            0..=5 => Ok(HashKv { hash: 77, compact_revision: 0, hash_revision: 5, revision: 5 }),
            _ => Err("mvcc: required revision is a future revision".to_owned()),
        }
    }

    fn chain(&self) -> Option<Vec<u8>> {
        Some(b"a chain".to_vec())
    }

    fn keep_alive(&self, id: i64, _: Option<member::core::Forwarder>) -> BoxFuture<Result<i64, LeaseError>> {
        let responses = [Ok(60), Err(LeaseError::NotFound), Err(LeaseError::ApplyTimeout), Err(LeaseError::NotPrimary)];
        Box::pin(std::future::ready(responses[(id & 3) as usize].clone()))
    }

    fn time_to_live(&self, id: i64, keys: bool) -> BoxFuture<Result<RemainingLease, LeaseError>> {
        let keys = if keys { vec![Bytes::from_static(b"k")] } else { Vec::new() };
        let found = RemainingLease { ttl: 59, granted_ttl: 60, keys };
        Box::pin(std::future::ready(if id & 1 == 0 { Ok(found) } else { Err(LeaseError::NotFound) }))
    }
}

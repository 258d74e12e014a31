//! Tests of the transport, with several members in one process that connect over loopback.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Mutex;

use bytes::Bytes;
use member::ids::Term;
use proto::etcdserverpb::Member;
use raft::{Entry, Snapshot, SnapshotMeta, SnapshotOutcome};
use testkit::{Ports, TIMEOUT, http1, in_time, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::*;
use frame::StreamKind;

mod duplicates;
mod endpoints;
mod exits;
mod first_start;
mod invalid_requests;
mod links;
mod snapshots;
mod stalled_disk;

const CLUSTER: u64 = 0xc1;
/// The headers of member 1. They have no peer URLs, so the sender cannot be checked.
const VALID_HEADERS: &[(&str, &str)] = &[
    ("x-server-from", "1"),
    ("x-server-version", "3.5.1"),
    ("x-min-cluster-version", "3.0.0"),
    ("x-etcd-cluster-id", "c1"),
];

#[derive(Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "few, and short-lived")]
enum Event {
    Delivered(Message),
    Unreachable(u64),
    SnapshotSent(u64, SnapshotOutcome),
    /// The body is complete and is being made durable.
    SnapshotComplete(u64),
    SnapshotStored(u64, Vec<u8>),
    SnapshotAbandoned(u64),
    SnapshotDiscarded(u64),
    /// The thread that receives appends is blocked on the disk.
    Stuck,
    Removed,
    HasRun(String),
}

thread_local! {
    /// Whether this thread is delivering messages from an append stream.
    static IS_APPENDING: Cell<bool> = const { Cell::new(false) };
}

/// A mock member that records the calls from the transport.
struct Recorder {
    events: mpsc::UnboundedSender<Event>,
    removed: Mutex<BTreeSet<MemberId>>,
    /// The members that were reported down.
    down: Mutex<BTreeSet<MemberId>>,
    /// The body of a snapshot. With `None`, producing it fails midway.
    state: Option<Vec<u8>>,
    /// Blocks the sync of the next snapshot until the test sends a signal.
    slow_disk: Mutex<Option<std::sync::mpsc::Receiver<()>>>,
    /// Blocks the write of the next append in the same way.
    stuck: Mutex<Option<std::sync::mpsc::Receiver<()>>>,
}

impl Recorder {
    fn record(&self, event: Event) {
        self.events.send(event).unwrap();
    }
}

struct Sink {
    index: Index,
    bytes: Vec<u8>,
    finished: bool,
    slow_disk: Option<std::sync::mpsc::Receiver<()>>,
    events: mpsc::UnboundedSender<Event>,
}

impl SnapshotSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> std::io::Result<()> {
        self.finished = true;
        if let Some(slow_disk) = self.slow_disk.take() {
            self.events.send(Event::SnapshotComplete(self.index.0)).map_err(std::io::Error::other)?;
            slow_disk.recv_timeout(TIMEOUT).map_err(std::io::Error::other)?;
        }
        let bytes = std::mem::take(&mut self.bytes);
        self.events.send(Event::SnapshotStored(self.index.0, bytes)).map_err(std::io::Error::other)
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        if !self.finished {
            let _ = self.events.send(Event::SnapshotAbandoned(self.index.0));
        }
    }
}

impl Local for Recorder {
    fn deliver(&self, message: Message) {
        assert!(
            !IS_APPENDING.get() || message.kind == MessageKind::App,
            "{:?} was delivered on the thread for appends",
            message.kind
        );
        self.record(Event::Delivered(message));
    }
    fn gather_appends(&self, work: &mut dyn FnMut()) {
        IS_APPENDING.set(true);
        work();
        IS_APPENDING.set(false);
        let stuck = self.stuck.lock().unwrap().take();
        if let Some(stuck) = stuck {
            self.record(Event::Stuck);
            stuck.recv_timeout(TIMEOUT).unwrap();
        }
    }
    fn unreachable(&self, id: MemberId) {
        let _ = self.events.send(Event::Unreachable(id.0));
    }
    fn down(&self, id: MemberId) {
        self.down.lock().unwrap().insert(id);
    }
    fn snapshot_sent(&self, id: MemberId, outcome: SnapshotOutcome) {
        self.record(Event::SnapshotSent(id.0, outcome));
    }
    fn has_run(&self, url: &str, _: store::roster::Member) {
        self.record(Event::HasRun(url.to_owned()));
    }
    fn removed(&self, _by: MemberId) {
        self.record(Event::Removed);
    }
    fn snapshot(&self) -> std::io::Result<SnapshotBody> {
        let state = self.state.clone();
        Ok(SnapshotBody {
            meta: SnapshotMeta { index: Index(42), term: Term(3), ..SnapshotMeta::default() },
            data: Bytes::from_static(b"v2"),
            size_bytes: state.as_ref().map_or(0, |state| state.len() as u64),
            write: Box::new(move |sink| match state {
                Some(state) => state.chunks(300_000).try_for_each(sink),
                None => {
                    // More than the buffers hold, so that the receiver has read part of it.
                    sink(&[5; 4_000_000])?;
                    Err(std::io::Error::other("disk failure"))
                }
            }),
        })
    }
    fn receive_snapshot(&self, index: Index, message_data: Bytes) -> std::io::Result<Box<dyn SnapshotSink>> {
        assert_eq!(message_data, "v2", "the message's data arrives with the snapshot");
        let slow_disk = self.slow_disk.lock().unwrap().take();
        Ok(Box::new(Sink { index, bytes: Vec::new(), finished: false, slow_disk, events: self.events.clone() }))
    }
    fn discard_snapshot(&self, index: Index) {
        self.record(Event::SnapshotDiscarded(index.0));
    }
    fn members(&self) -> Vec<Member> {
        let named = Member {
            id: 9372538179322589801,
            name: "m1".to_owned(),
            peer_urls: vec!["http://a:1".to_owned()],
            client_urls: vec!["http://a:2".to_owned()],
            is_learner: false,
        };
        let learner = Member { id: 2, peer_urls: vec!["http://b:1".to_owned()], is_learner: true, ..Member::default() };
        vec![named, learner]
    }
    fn is_removed(&self, id: MemberId) -> bool {
        self.removed.lock().unwrap().contains(&id)
    }
    fn cluster_version(&self) -> Option<String> {
        Some("3.7.0".to_owned())
    }
    fn hash_kv(&self, revision: i64) -> Result<HashKv, String> {
        match revision {
            0..=5 => Ok(HashKv { hash: 77, compact_revision: 0, hash_revision: 5, revision: 5 }),
            _ => Err("mvcc: required revision is a future revision".to_owned()),
        }
    }
    fn downgrade_enabled(&self) -> BoxFuture<Result<bool, String>> {
        let leads = self.removed.lock().unwrap().is_empty();
        Box::pin(std::future::ready(if leads { Ok(true) } else { Err("etcdserver: request timed out".to_owned()) }))
    }
    fn promote(&self, id: MemberId, _: Option<Bytes>) -> BoxFuture<Result<Vec<Member>, PromoteError>> {
        Box::pin(std::future::ready(match id {
            MemberId(2) => Ok(self.members()),
            MemberId(3) => Err(PromoteError::NotLearner),
            MemberId(4) => Err(PromoteError::NotReady),
            MemberId(5) => Err(PromoteError::Other("etcdserver: request timed out".to_owned())),
            _ => Err(PromoteError::NotFound),
        }))
    }
    fn keep_alive(&self, id: i64, forwarder: Option<member::core::Forwarder>) -> BoxFuture<Result<i64, LeaseError>> {
        Box::pin(std::future::ready(match id {
            // The TTL shows the forwarder's term.
            1 => Ok(60 + forwarder.map_or(0, |it| it.term.0 as i64)),
            2 => Err(LeaseError::ApplyTimeout),
            3 => Err(LeaseError::NotPrimary),
            _ => Err(LeaseError::NotFound),
        }))
    }
    fn time_to_live(&self, id: i64, keys: bool) -> BoxFuture<Result<RemainingLease, LeaseError>> {
        let keys = if keys { vec![Bytes::from_static(b"k")] } else { Vec::new() };
        Box::pin(std::future::ready(match id {
            1 => Ok(RemainingLease { ttl: 59, granted_ttl: 60, keys }),
            _ => Err(LeaseError::NotFound),
        }))
    }
}

/// A member with its listener.
struct Node {
    id: u64,
    port: u16,
    url: String,
    local: Arc<Recorder>,
    peers: Peers,
    events: mpsc::UnboundedReceiver<Event>,
    serving: tokio::task::JoinHandle<()>,
}

/// No connection times out before the test does.
fn test_timeouts() -> Timeouts {
    let never = 10 * TIMEOUT;
    Timeouts { redial: Duration::from_millis(10), read: never, write: never, ..Timeouts::new(never) }
}

async fn node(id: u64) -> Node {
    node_at(id, 0, Some(vec![5; 1_000_000]), test_timeouts()).await
}

/// A member that stops early needs a reserved port. Otherwise its peers could dial a member of another test.
async fn node_at(id: u64, port: u16, state: Option<Vec<u8>>, timeouts: Timeouts) -> Node {
    let runtime = tokio::runtime::Handle::current();
    node_on(id, port, state, timeouts, runtime.into()).await
}

async fn node_on(id: u64, port: u16, state: Option<Vec<u8>>, timeouts: Timeouts, runtimes: Runtimes) -> Node {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let url = format!("http://127.0.0.1:{port}");
    let (sender, events) = mpsc::unbounded_channel();
    let local = Arc::new(Recorder {
        events: sender,
        removed: Mutex::default(),
        down: Mutex::default(),
        state,
        slow_disk: Mutex::default(),
        stuck: Mutex::default(),
    });
    let identity = Identity { member_id: MemberId(id), cluster_id: CLUSTER, peer_urls: vec![url.clone()] };
    let peers = Peers::new(identity, timeouts, local.clone(), runtimes, Dialer::default());
    let serving = tokio::spawn(peers.clone().serve(socket::Listener::Tcp(listener), None));
    Node { id, port, url, local, peers, events, serving }
}

impl Node {
    fn set_peers(&self, others: &[&Node]) {
        self.peers.set_remotes(others.iter().map(|node| (MemberId(node.id), vec![node.url.clone()])).collect());
    }

    fn send(&self, message: Message) {
        self.peers.send(std::iter::once(message));
    }

    async fn next(&mut self) -> Event {
        in_time("an event", self.events.recv()).await.unwrap()
    }

    /// The next message for raft; reports about reachability in between are skipped.
    async fn delivered(&mut self) -> Message {
        loop {
            match self.next().await {
                Event::Delivered(message) => return message,
                Event::Unreachable(_) => {}
                other => panic!("expected a message, got {other:?}"),
            }
        }
    }

    async fn expect(&mut self, wanted: Event) {
        loop {
            match self.next().await {
                Event::Unreachable(id) if wanted != Event::Unreachable(id) => {}
                event => return assert_eq!(event, wanted),
            }
        }
    }

    /// Stops the member and closes its connections.
    async fn stop(self) {
        self.serving.abort();
        self.peers.stop();
        let _ = self.serving.await;
    }

    /// Waits until both streams to the other member are open.
    async fn wait_for_streams(&self, to: &Node) {
        let remote = self.peers.transport.member(MemberId(to.id)).unwrap();
        let are_open = || StreamKind::ALL.into_iter().all(|kind| remote.has_stream(kind));
        until("both streams are open", async || are_open().then_some(())).await;
    }
}

fn message(kind: MessageKind, from: u64, to: u64, index: u64) -> Message {
    let mut message = Message::new(kind, MemberId(to));
    (message.from, message.term, message.log_term, message.index) = (MemberId(from), Term(3), Term(3), Index(index));
    message
}

fn append(from: u64, to: u64, index: u64, data: usize) -> Message {
    let mut message = message(MessageKind::App, from, to, index);
    let entry = Entry { term: Term(3), index: Index(index + 1), data: Bytes::from(vec![1; data]), ..Entry::default() };
    message.entries = vec![entry];
    message
}

/// Sends a request such as `GET /members`. Returns the status and the body.
async fn send_request(node: &Node, line: &str, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> (u16, String) {
    let (method, path) = line.split_once(' ').unwrap();
    let answer = http1::ask(node.port, http1::request(method, path, headers, body)).await;
    let status = answer.status.as_u16();
    assert!(status == 404 || status == 405 || answer.header("x-etcd-cluster-id") == "c1", "{answer:?}");
    (status, answer.text())
}

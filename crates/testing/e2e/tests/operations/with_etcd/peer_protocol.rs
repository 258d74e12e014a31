//! Tests the peer transport against a real etcd.
//!
//! etcd 3.5 runs as one member of a two-member cluster. This test is the other: a minimal mock of a raft member on top
//! of `peer`. One test puts Quorate in etcd's place, to see a field that etcd does not use.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use peer::{
    BoxFuture, HashKv, Identity, LeaseError, Local, Peers, PromoteError, RemainingLease, SnapshotBody, SnapshotSink,
};
use proto::etcdserverpb::{Member, WatchCreateRequest};
use raft::{CAMPAIGN_TRANSFER, Entry, Index, MemberId, Message, MessageKind, Term};
use sha1::{Digest, Sha1};
use testkit::{Cluster, STABLE, http1, in_time};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

const TOKEN: &str = "etcd-cluster";
/// The key `key-of-etcd` with the value `value`.
const PUT: &str = r#"{"key":"a2V5LW9mLWV0Y2Q=","value":"dmFsdWU="}"#;

/// The first eight bytes of a SHA-1, which is how etcd derives ids.
fn id_of(parts: &[&[u8]]) -> u64 {
    let mut hash = Sha1::new();
    parts.iter().for_each(|part| hash.update(part));
    let hash = hash.finalize();
    hash[..8].iter().fold(0, |id, byte| id << 8 | u64::from(*byte))
}

fn member_id(peer_url: &str) -> MemberId {
    MemberId(id_of(&[peer_url.as_bytes(), TOKEN.as_bytes()]))
}

fn cluster_id(mut members: Vec<MemberId>) -> u64 {
    members.sort_unstable();
    let bytes: Vec<u8> = members.iter().flat_map(|id| id.0.to_be_bytes()).collect();
    id_of(&[&bytes])
}

#[allow(clippy::large_enum_variant, reason = "few, and short-lived")]
enum Event {
    Delivered(Message),
    Snapshot(Index, Vec<u8>),
}

struct MockLocal {
    events: mpsc::UnboundedSender<Event>,
    members: Vec<Member>,
}

struct Sink(Index, Vec<u8>, mpsc::UnboundedSender<Event>);

impl SnapshotSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.1.extend_from_slice(bytes);
        Ok(())
    }
    fn finish(self: Box<Self>) -> io::Result<()> {
        self.2.send(Event::Snapshot(self.0, self.1)).map_err(io::Error::other)
    }
}

impl Local for MockLocal {
    fn deliver(&self, message: Message) {
        let _ = self.events.send(Event::Delivered(message));
    }
    fn unreachable(&self, _: MemberId) {}
    fn snapshot_sent(&self, _: MemberId, _: raft::SnapshotOutcome) {}
    fn removed(&self, _by: MemberId) {}
    fn has_run(&self, _: &str, _: store::roster::Member) {}
    fn snapshot(&self) -> io::Result<SnapshotBody> {
        Err(io::Error::other("the mock has no state"))
    }
    fn receive_snapshot(&self, index: Index, _: bytes::Bytes) -> io::Result<Box<dyn SnapshotSink>> {
        Ok(Box::new(Sink(index, Vec::new(), self.events.clone())))
    }
    fn discard_snapshot(&self, _: Index) {}
    fn members(&self) -> Vec<Member> {
        self.members.clone()
    }
    fn is_removed(&self, _: MemberId) -> bool {
        false
    }
    fn cluster_version(&self) -> Option<String> {
        None
    }
    fn downgrade_enabled(&self) -> BoxFuture<Result<bool, String>> {
        Box::pin(std::future::ready(Ok(false)))
    }
    fn promote(&self, _: MemberId, _: Option<Bytes>) -> BoxFuture<Result<Vec<Member>, PromoteError>> {
        Box::pin(std::future::ready(Err(PromoteError::NotFound)))
    }
    fn hash_kv(&self, _: i64) -> Result<HashKv, String> {
        Err("the mock has no state".to_owned())
    }
    fn keep_alive(&self, _: i64, _: Option<raft::Forwarder>) -> BoxFuture<Result<i64, LeaseError>> {
        Box::pin(std::future::ready(Err(LeaseError::NotFound)))
    }
    fn time_to_live(&self, _: i64, _: bool) -> BoxFuture<Result<RemainingLease, LeaseError>> {
        Box::pin(std::future::ready(Err(LeaseError::NotFound)))
    }
}

/// A cluster whose only member runs `program`. It has not been started.
fn plan(program: PathBuf) -> Cluster {
    let flags = [&STABLE[..], &["--initial-cluster-token", TOKEN, "--snapshot-count", "10"]].concat();
    Cluster::plan_of("peer-protocol", vec![program], &flags)
}

/// Posts to etcd's JSON gateway.
async fn post(cluster: &Cluster, path: &str, body: &str) -> serde_json::Value {
    let port = cluster.members[0].client_port;
    let stream = testkit::until("etcd listens for clients", async || http1::connect(port).await.ok()).await;
    let answer = http1::send(stream, http1::request("POST", path, &[], body)).await.expect("a response");
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()
}

/// The mock member: a follower that accepts everything. A test can also make it lead.
struct Ours {
    id: MemberId,
    real: MemberId,
    peers: Peers,
    events: mpsc::UnboundedReceiver<Event>,
    log: Vec<Entry>,
    /// The last snapshot received, with its index.
    stored: Option<(Index, Vec<u8>)>,
}

impl Ours {
    fn send(&self, mut message: Message, term: Term) {
        (message.to, message.from, message.term) = (self.real, self.id, term);
        self.peers.send(std::iter::once(message));
    }

    /// Answers as a follower does. Returns the message.
    async fn follow(&mut self) -> Message {
        loop {
            let message = match self.events.recv().await.expect("the transport runs") {
                Event::Delivered(message) => message,
                Event::Snapshot(index, body) => {
                    self.stored = Some((index, body));
                    continue;
                }
            };
            assert_eq!((message.from, message.to), (self.real, self.id));
            let mut answer = match message.kind {
                MessageKind::PreVote => Message::new(MessageKind::PreVoteResp, MemberId::NONE),
                MessageKind::Vote => Message::new(MessageKind::VoteResp, MemberId::NONE),
                MessageKind::Heartbeat => Message::new(MessageKind::HeartbeatResp, MemberId::NONE),
                MessageKind::App => Message::new(MessageKind::AppResp, MemberId::NONE),
                _ => return message,
            };
            answer.context = message.context.clone();
            let last = Index(self.log.len() as u64);
            if message.kind == MessageKind::App && message.index > last {
                (answer.reject, answer.index, answer.reject_hint) = (true, message.index, last);
            } else if message.kind == MessageKind::App {
                self.log.truncate(message.index.0 as usize);
                self.log.extend(message.entries.iter().cloned());
                answer.index = message.index + message.entries.len() as u64;
            }
            self.send(answer, message.term);
            return message;
        }
    }

    /// Follows until a message is selected, and returns it.
    async fn follow_until(&mut self, what: &str, is_selected: impl Fn(&Message) -> bool) -> Message {
        in_time(what, async {
            loop {
                let message = self.follow().await;
                if is_selected(&message) {
                    return message;
                }
            }
        })
        .await
    }

    fn holds(&self, needle: &[u8]) -> Option<&Entry> {
        self.log.iter().find(|entry| entry.data.windows(needle.len()).any(|part| part == needle))
    }
}

/// Starts the peer transport of the mock member on this listener.
fn ours(
    listener: TcpListener,
    id: MemberId,
    real: MemberId,
    cluster_id: u64,
    real_url: &str,
    members: Vec<Member>,
) -> Ours {
    let (events, receiver) = mpsc::unbounded_channel();
    let our_url = format!("http://{}", listener.local_addr().unwrap());
    let identity = Identity { member_id: id, cluster_id, peer_urls: vec![our_url] };
    let local = Arc::new(MockLocal { events, members });
    let peers =
        Peers::new(identity, Duration::from_secs(1), local, tokio::runtime::Handle::current(), net::Dialer::default());
    tokio::spawn(peers.clone().serve(socket::Listener::Tcp(listener), None));
    peers.set_remotes(vec![(real, vec![real_url.to_owned()])]);
    Ours { id, real, peers, events: receiver, log: Vec::new(), stored: None }
}

/// Starts a new cluster of `program` and the mock.
async fn begin(program: PathBuf) -> (Cluster, Ours) {
    // etcd derives these ids from its default peer URL. The rest depends on computing the same ones.
    assert_eq!(member_id("http://localhost:2380"), MemberId(0x8e9e_05c5_2164_694d));
    assert_eq!(cluster_id(vec![MemberId(0x8e9e_05c5_2164_694d)]), 0xcdf8_1819_4e3a_8c32);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let our_url = format!("http://{}", listener.local_addr().unwrap());
    let mut etcd = plan(program);
    let real_url = etcd.members[0].peer_url();
    let (id, real) = (member_id(&our_url), member_id(&real_url));
    let members = [(id, &our_url), (real, &real_url)];
    let members =
        members.map(|(id, url)| Member { id: id.0, peer_urls: vec![url.clone()], ..Member::default() }).to_vec();
    let mut ours = ours(listener, id, real, cluster_id(vec![id, real]), &real_url, members);
    // A new cluster's log begins with one entry per member, in term 1.
    ours.log = (1..=2).map(Index).map(|index| Entry { term: Term(1), index, ..Entry::default() }).collect();
    let pairs = format!("{},ours={our_url}", etcd.members[0].pair());
    etcd.members[0].flags(&["--initial-cluster", &pairs]);
    etcd.start_all();
    (etcd, ours)
}

/// Follows until etcd leads and has committed something in its term. Returns the term.
async fn elect(ours: &mut Ours) -> Term {
    let is_commit = |message: &Message| {
        matches!(message.kind, MessageKind::App | MessageKind::Heartbeat) && message.commit > Index(2)
    };
    ours.follow_until("etcd to lead", is_commit).await.term
}

/// Makes the mock the leader. Returns its term and the last entry of both logs.
async fn take_over(ours: &mut Ours) -> (Term, Entry) {
    // Campaign as in a leadership transfer, so that etcd steps down. While it still appends entries, our log may be
    // shorter. It then rejects the vote and is elected again, and we retry.
    testkit::until("etcd grants its vote", async || {
        let term = elect(ours).await.next();
        let last = ours.log.last().unwrap().clone();
        let mut vote = Message::new(MessageKind::Vote, MemberId::NONE);
        (vote.index, vote.log_term, vote.context) = (last.index, last.term, Bytes::from_static(CAMPAIGN_TRANSFER));
        ours.send(vote, term);
        let is_outcome = |message: &Message| match message.kind {
            MessageKind::VoteResp => message.term == term,
            MessageKind::App => message.term >= term,
            _ => false,
        };
        let outcome = ours.follow_until("a vote", is_outcome).await;
        (outcome.kind == MessageKind::VoteResp && !outcome.reject).then_some((term, last))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_leads_us_and_a_key_arrives() {
    let (etcd, mut ours) = begin(testkit::etcd_3_5("etcd")).await;
    elect(&mut ours).await;
    assert!(ours.peers.active_since(ours.real).is_some());
    // etcd responds only after the mock has acknowledged the entry.
    tokio::select! {
        _ = post(&etcd, "/v3/kv/put", PUT) => {}
        _ = ours.follow_until("the response to a put", |_| false) => {}
    }
    assert!(ours.holds(b"key-of-etcd").is_some(), "the entry came over the msgapp stream");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_follows_us_and_accepts_our_appends() {
    let (_etcd, mut ours) = begin(testkit::etcd_3_5("etcd")).await;
    let (term, last) = take_over(&mut ours).await;
    // The first append is a full message. Later ones use the short frame, and one of them is large.
    let mut next = last.index + 1;
    let mut previous = last.term;
    for sizes in [vec![0], vec![0, 0], vec![], vec![300_000], vec![0]] {
        let mut append = Message::new(MessageKind::App, MemberId::NONE);
        (append.index, append.log_term) = (next - 1, previous);
        // Never committed, so etcd never decodes them.
        append.entries = sizes
            .iter()
            .enumerate()
            .map(|(at, size)| Entry {
                term,
                index: next + at as u64,
                data: Bytes::from(vec![7; *size]),
                ..Entry::default()
            })
            .collect();
        next += append.entries.len() as u64;
        previous = term;
        let expected = next - 1;
        ours.send(append, term);
        let is_answer = |message: &Message| message.kind == MessageKind::AppResp && message.index >= expected;
        let answer = ours.follow_until("the response to an append", is_answer).await;
        assert_eq!((answer.reject, answer.term, answer.index), (false, term, expected));
    }
    let mut heartbeat = Message::new(MessageKind::Heartbeat, MemberId::NONE);
    heartbeat.context = Bytes::from_static(b"a round");
    ours.send(heartbeat, term);
    let answer = ours.follow_until("the response to a heartbeat", |message| message.kind == MessageKind::HeartbeatResp);
    assert_eq!(&answer.await.context[..], b"a round");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_of_quorate_allows_late_commits_only_while_no_watch_stream_is_open() {
    let (cluster, mut ours) = begin(testkit::our_program()).await;
    let client = cluster.client();
    let create = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
    let watch = tokio::select! {
        watch = testkit::until("a watch", async || client.watch_stream(create.clone()).await.ok()) => watch,
        _ = ours.follow_until("a watch", |_| false) => unreachable!("no message is selected"),
    };

    let (term, last) = take_over(&mut ours).await;
    let mut allows_late_commits = async || {
        let mut append = Message::new(MessageKind::App, MemberId::NONE);
        append.index = last.index;
        append.log_term = last.term;
        ours.send(append, term);

        let answer = ours.follow_until("an acknowledgement", |message| message.kind == MessageKind::AppResp).await;
        assert!(!answer.reject);
        answer.commit == Index(1)
    };
    assert!(!allows_late_commits().await);

    drop(watch);
    testkit::until("the follower allows late commits", async || allows_late_commits().await.then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_sends_us_a_snapshot() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let our_url = format!("http://{}", listener.local_addr().unwrap());
    let mut etcd = plan(testkit::etcd_3_5("etcd"));
    let real_url = etcd.members[0].peer_url();
    // etcd writes and takes snapshots alone, then adds the mock. A restart drops the entries before its snapshot.
    etcd.start_all();
    for _ in 0..30 {
        post(&etcd, "/v3/kv/put", PUT).await;
    }
    let added = post(&etcd, "/v3/cluster/member/add", &format!(r#"{{"peerURLs":["{our_url}"]}}"#)).await;
    let number = |digits: &serde_json::Value| -> u64 { digits.as_str().expect("an id").parse().expect("a number") };
    let (cluster, id) = (number(&added["header"]["cluster_id"]), MemberId(number(&added["member"]["ID"])));
    let real = member_id(&real_url);
    assert_eq!(cluster, cluster_id(vec![real]));
    etcd.crash_all();
    etcd.start_all();

    let mut ours = ours(listener, id, real, cluster, &real_url, Vec::new());
    let snap = ours.follow_until("a snapshot", |message| message.kind == MessageKind::Snap).await;
    let meta = snap.snapshot.expect("a snapshot message has one").meta;
    assert!(meta.index > Index(10) && meta.conf_state.voters.contains(&id), "{meta:?}");
    let (index, body) = ours.stored.take().expect("the state came before the message");
    assert_eq!(index, meta.index);
    // bbolt's magic number follows the first page header. The file consists of whole pages and contains the key.
    assert_eq!(body[16..20], 0xED0C_DAED_u32.to_le_bytes());
    assert_eq!(body.len() % 4096, 0);
    assert!(body.windows(11).any(|part| part == b"key-of-etcd"));

    // After the snapshot is acknowledged, etcd sends the following entries.
    let mut answer = Message::new(MessageKind::AppResp, MemberId::NONE);
    answer.index = index;
    ours.send(answer, snap.term);
    ours.log = Index(1).through(index).map(|index| Entry { index, ..Entry::default() }).collect();
    let is_next = |message: &Message| message.kind == MessageKind::App && message.index == index;
    let append = ours.follow_until("the entries after the snapshot", is_next).await;
    assert_eq!((append.log_term, append.entries.first().map(|entry| entry.index)), (meta.term, Some(index + 1)));
}

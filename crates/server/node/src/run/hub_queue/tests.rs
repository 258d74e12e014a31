//! These tests do not depend on timing: Hub dequeues input only when the test runs it.

use super::*;
use crate::run::hub_loop::{HubWorker, WatchStream};
use crate::run::hub_views::STALL_TIMEOUT;
use crate::scratch::scratch_disk;
use futures_util::FutureExt;
use member::hub::{Settings, Stop};
use member::ids::Term;
use prost::Message;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Instant;
use store::{Entry, EntryKind, Store};

struct Fixture {
    store: Store,
    published: Arc<ArcSwap<View>>,
    queue: HubQueue,
    worker: HubWorker,
    ids: AtomicU64,
    _scratch: testkit::Scratch,
}

/// A stream, and the responses that each of its watches has received.
struct Client {
    stream: WatchStream,
    /// The revision at which each watch was created.
    created: BTreeMap<i64, i64>,
    revisions: BTreeMap<i64, Vec<i64>>,
    /// The compaction revision that canceled each watch.
    ended: BTreeMap<i64, i64>,
}

impl Fixture {
    fn new() -> Fixture {
        let (scratch, disk) = scratch_disk("hub-queue");
        let store = Store::create(&disk, "store", store::Settings::default()).unwrap();
        let published = Arc::new(ArcSwap::from_pointee(store.view()));
        let (queue, receiver) = new();
        let settings = Settings::new(1_000, 1 << 20);
        let worker = HubWorker::new(settings, published.clone(), receiver);
        Fixture { store, published, queue, worker, ids: AtomicU64::new(1), _scratch: scratch }
    }

    fn apply(&mut self, request: InternalRaftRequest) {
        let (applied, _) = self.store.applied();
        let data = request.encode_to_vec().into();
        let entry = Entry { index: applied + 1, term: Term(1), kind: EntryKind::Normal, data };
        let applied = self.store.apply(&[entry], &|_| false).unwrap();
        self.queue.publish(&self.published, self.store.view(), applied.events);
    }

    fn put(&mut self, value: &[u8]) {
        let put = Some(PutRequest { key: "k".into(), value: value.to_vec().into(), ..PutRequest::default() });
        self.apply(InternalRaftRequest { put, ..InternalRaftRequest::default() });
    }

    /// The revision that a serializable range would show.
    fn published(&self) -> i64 {
        self.published.load().revision()
    }

    fn stream(&self) -> Client {
        let stream = WatchStream::open(self.queue.clone(), &self.ids, &fair::Flow::default(), Delivery::Immediate);
        Client { stream, created: BTreeMap::new(), revisions: BTreeMap::new(), ended: BTreeMap::new() }
    }

    /// Runs Hub and reads the given streams until no work is left.
    fn run_hub(&mut self, client: &mut [&mut Client]) {
        loop {
            let mut idle = true;
            while let Ok(input) = self.worker.queue.inputs.try_recv() {
                self.worker.process(input).unwrap();
                idle = false;
            }
            while self.worker.hub.has_work() {
                self.worker.hub.catch_up().unwrap();
            }
            self.worker.send_responses();
            for client in client.iter_mut() {
                client.read();
            }
            if idle {
                return;
            }
        }
    }

    fn counts(&self) -> (usize, usize) {
        let counts = self.queue.backlog.lock();
        (counts.updates, counts.bytes)
    }
}

impl Client {
    fn watch(&self, start_revision: i64) {
        self.stream.create(
            store::auth::Caller::default(),
            WatchCreateRequest { key: "k".into(), start_revision, ..WatchCreateRequest::default() },
        );
    }

    /// Reads all available responses.
    fn read(&mut self) {
        // The final, empty poll returns credit for the last response.
        while let Some(response) = self.stream.next().now_or_never() {
            let mut response = response.expect("the worker keeps the sender");
            if let Some(mut long) = response.long.take() {
                let view = self.stream.views.current().expect("a long response has a View");
                while long.read(&view, usize::MAX, |event| response.events.push(event)).unwrap() != Stop::End {}
                self.stream.views.pop();
            }
            if response.created {
                self.created.insert(response.watch_id, response.revision);
            }
            if response.canceled {
                self.ended.insert(response.watch_id, response.compact_revision);
            }
            let revisions = self.revisions.entry(response.watch_id).or_default();
            for event in response.events {
                revisions.push(KeyValue::decode(event.kv).unwrap().mod_revision);
            }
        }
    }
}

#[test]
fn queue_is_bounded_by_count_and_events_arrive_once_in_order() {
    let mut fixture = Fixture::new();
    let mut client = fixture.stream();
    let mut other = fixture.stream();
    client.watch(0);
    client.watch(0);
    other.watch(0);
    fixture.run_hub(&mut [&mut client, &mut other]);
    let limit = limits::WATCH_QUEUED_VIEWS_MAX;
    for _ in 0..3 * limit {
        fixture.put(b"v");
    }
    assert_eq!(fixture.counts().0, limit);
    let inputs: Vec<HubInput> = fixture.worker.queue.inputs.try_iter().collect();
    let updates = inputs.iter().filter(|input| matches!(input, HubInput::Publish(..))).count();
    assert_eq!((updates, inputs.len()), (limit, limit + 1), "exactly one overflow marker follows the updates");
    // Hub processes half of the queue, and writes continue.
    let mut inputs = inputs.into_iter();
    for input in inputs.by_ref().take(limit / 2) {
        fixture.worker.process(input).unwrap();
    }
    assert_eq!(fixture.counts().0, limit - limit / 2);
    fixture.put(b"would fit, but follows the overflow");
    assert_eq!(fixture.counts().0, limit - limit / 2);
    inputs.for_each(|input| fixture.worker.process(input).unwrap());
    assert_eq!(fixture.counts(), (0, 0));
    fixture.put(b"comes before history has been read");
    fixture.run_hub(&mut [&mut client, &mut other]);
    fixture.put(b"and after");
    fixture.run_hub(&mut [&mut client, &mut other]);
    let last = 1 + 3 * limit as i64 + 3;
    assert_eq!(fixture.published(), last);
    let all: Vec<i64> = (2..=last).collect();
    assert_eq!(client.revisions, BTreeMap::from([(0, all.clone()), (1, all.clone())]));
    assert_eq!(other.revisions, BTreeMap::from([(0, all)]));
}

#[test]
fn queue_is_bounded_by_bytes() {
    let mut fixture = Fixture::new();
    let mut client = fixture.stream();
    client.watch(0);
    fixture.run_hub(&mut [&mut client]);
    let value = vec![b'v'; limits::WATCH_QUEUED_BYTES_MAX / 4];
    for _ in 0..8 {
        fixture.put(&value);
    }
    let (updates, bytes) = fixture.counts();
    assert_eq!(updates, 3, "the fourth value and its key exceed the limit");
    assert!(bytes <= limits::WATCH_QUEUED_BYTES_MAX);
    fixture.run_hub(&mut [&mut client]);
    // An empty queue accepts an update of any size.
    fixture.put(&vec![b'v'; limits::WATCH_QUEUED_BYTES_MAX + 1]);
    assert_eq!(fixture.counts().0, 1);
    fixture.put(b"v");
    assert_eq!(fixture.counts().0, 1);
    fixture.run_hub(&mut [&mut client]);
    assert_eq!(fixture.counts(), (0, 0));
    assert_eq!(client.revisions[&0], (2..=11).collect::<Vec<i64>>());
}

#[test]
fn watch_from_now_starts_after_the_published_revision() {
    let mut fixture = Fixture::new();
    fixture.put(b"nobody watches");
    // That put was not queued, and the first watch must not receive it.
    let mut first = fixture.stream();
    let mut expected = BTreeMap::from([(0, fixture.published())]);
    first.watch(0);
    fixture.run_hub(&mut [&mut first]);
    fixture.put(b"after the first watch");
    // Create watches while updates are queued, and after the queue has overflowed.
    for number in 1..=2 * limits::WATCH_QUEUED_VIEWS_MAX as i64 {
        expected.insert(number, fixture.published());
        first.watch(0);
        fixture.put(b"v");
    }
    let mut second = fixture.stream();
    let published = fixture.published();
    second.watch(0);
    second.watch(published);
    fixture.run_hub(&mut [&mut first, &mut second]);
    fixture.put(b"v");
    let last = fixture.published();
    fixture.run_hub(&mut [&mut first, &mut second]);
    for (watch, published) in expected {
        // After an overflow a watch starts at the latest View, which may be newer than the one published when it was
        // requested.
        assert!(first.created[&watch] >= published, "watch {watch} began at {}", first.created[&watch]);
        assert_eq!(first.revisions[&watch], (first.created[&watch] + 1..=last).collect::<Vec<i64>>(), "watch {watch}");
    }
    assert_eq!(first.created[&0], 2);
    assert_eq!(second.created[&0], published);
    assert_eq!(second.revisions[&0], [last]);
    assert_eq!(second.revisions[&1], [published, last]);
}

#[test]
fn progress_does_not_overtake_queued_events() {
    let mut fixture = Fixture::new();
    let mut first = fixture.stream();
    first.watch(0);
    fixture.run_hub(&mut [&mut first]);
    // A second stream and a progress request are queued ahead of two puts.
    let mut second = fixture.stream();
    second.watch(0);
    first.stream.progress();
    fixture.put(b"v");
    fixture.put(b"v");
    while let Ok(input) = fixture.worker.queue.inputs.try_recv() {
        fixture.worker.process(input).unwrap();
    }
    fixture.worker.send_responses();
    let mut received = Vec::new();
    while let Some(Some(response)) = first.stream.next().now_or_never() {
        received.push((response.watch_id, response.revision, response.events.len()));
    }
    assert_eq!(received, [(-1, 1, 0), (0, 2, 1), (0, 3, 1)]);
    second.read();
    assert_eq!(second.revisions[&0], [2, 3]);
}

#[test]
fn compaction_during_overflow_cancels_the_watch() {
    let mut fixture = Fixture::new();
    let (mut client, mut late) = (fixture.stream(), fixture.stream());
    client.watch(0);
    late.watch(0);
    fixture.run_hub(&mut [&mut client, &mut late]);
    let inputs = |fixture: &mut Fixture| -> Vec<HubInput> { fixture.worker.queue.inputs.try_iter().collect() };
    for _ in 0..limits::WATCH_QUEUED_VIEWS_MAX {
        fixture.put(b"v");
    }
    let before = inputs(&mut fixture);
    fixture.put(b"overflows");
    let revision = fixture.published() + 1;
    fixture.put(b"also overflows");
    let compaction = Some(CompactionRequest { revision, physical: false });
    fixture.apply(InternalRaftRequest { compaction, ..InternalRaftRequest::default() });
    // Only one of the streams is read while Hub processes the updates.
    for input in before {
        fixture.worker.process(input).unwrap();
        fixture.worker.send_responses();
        client.read();
    }
    fixture.run_hub(&mut [&mut client]);
    late.read();
    fixture.run_hub(&mut [&mut client, &mut late]);
    for client in [&client, &late] {
        let seen = client.revisions[&0].last().copied().unwrap();
        assert_eq!(client.revisions[&0], (2..=seen).collect::<Vec<i64>>());
        assert!(seen < revision);
        assert_eq!(client.ended, BTreeMap::from([(0, revision)]));
    }
}

#[test]
fn an_unread_long_response_holds_an_old_view_only_after_a_compaction_and_not_for_long() {
    let mut fixture = Fixture::new();
    let mut client = fixture.stream();
    client.watch(0);
    fixture.run_hub(&mut [&mut client]);
    fixture.put(&vec![7; limits::WATCH_INLINE_BYTES_MAX]);
    fixture.run_hub(&mut []);
    let held = || client.stream.views.current().map(|view| view.revision());
    assert_eq!(held(), Some(2));

    fixture.put(b"small");
    fixture.worker.advance_views(Instant::now() + 2 * STALL_TIMEOUT);
    assert_eq!(held(), Some(3), "the latest View has the same events");

    fixture.put(b"small");
    let compaction = Some(CompactionRequest { revision: 2, physical: false });
    fixture.apply(InternalRaftRequest { compaction, ..InternalRaftRequest::default() });
    let before_read = Instant::now();
    held();
    fixture.worker.advance_views(before_read);
    assert_eq!(held(), Some(3), "the latest View lacks the previous values");
    fixture.worker.advance_views(Instant::now() + STALL_TIMEOUT);
    assert_eq!(held(), None);
}

#[test]
fn hub_pauses_only_for_batched_streams_and_long_before_an_overflow() {
    let mut fixture = Fixture::new();
    let may_pause = |fixture: &Fixture| fixture.queue.backlog.lock().may_pause();
    let is_paused = |fixture: &Fixture| fixture.queue.backlog.lock().is_paused;
    assert!(!may_pause(&fixture));
    let _batched = WatchStream::open(fixture.queue.clone(), &fixture.ids, &fair::Flow::default(), Delivery::Batched);
    assert!(may_pause(&fixture));

    fixture.queue.backlog.lock().is_paused = true;
    let bystander = fixture.stream();
    assert!(!is_paused(&fixture) && !may_pause(&fixture));
    drop(bystander);

    fixture.queue.backlog.lock().is_paused = true;
    let puts = (1..=limits::WATCH_QUEUED_VIEWS_MAX).find(|_| {
        fixture.put(b"value");
        !is_paused(&fixture)
    });
    assert_eq!(puts, Some(limits::WATCH_QUEUED_VIEWS_MAX / 4));
}

#[test]
fn only_open_streams_that_are_not_batched_expect_their_events_at_once() {
    let fixture = Fixture::new();
    let _batched = WatchStream::open(fixture.queue.clone(), &fixture.ids, &fair::Flow::default(), Delivery::Batched);
    assert!(!fixture.queue.has_immediate_streams());

    let client = fixture.stream();
    assert!(fixture.queue.has_immediate_streams());

    drop(client);
    assert!(!fixture.queue.has_immediate_streams());
}

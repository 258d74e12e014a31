//! Runs a table between a model of a member and clients that read at random times.

use super::super::queue::{BYTES_MAX, Delivery};
use super::progress::PERIOD_TICKS;
use super::*;
use crate::upstream::decode;
use bytes::Bytes;
use proto::etcdserverpb::{WatchCancelRequest, WatchProgressRequest};
use proto::mvccpb::{Event, KeyValue};
use std::collections::VecDeque;
use tokio::sync::mpsc::UnboundedReceiver;

/// Revision `r` has `history[r - 2]`. Each event is identified by its revision and its version.
#[derive(Default)]
struct Member {
    history: Vec<Vec<KeyValue>>,
    compacted: i64,
    /// The request and the cursor of each watcher.
    watchers: BTreeMap<i64, (WatchCreateRequest, i64)>,
    responses: VecDeque<WatchResponse>,
}

impl Member {
    fn revision(&self) -> i64 {
        self.history.len() as i64 + 1
    }

    fn write(&mut self, key: &'static str, events: i64, value: &Bytes) {
        let mod_revision = self.revision() + 1;
        let kv =
            |version| KeyValue { key: key.into(), value: value.clone(), mod_revision, version, ..KeyValue::default() };
        self.history.push((0..events).map(kv).collect());
    }

    fn events(&self, key: &[u8], revisions: std::ops::Range<i64>) -> Vec<KeyValue> {
        let all = self.history.iter().flatten();
        all.filter(|kv| kv.key == key && revisions.contains(&kv.mod_revision)).cloned().collect()
    }

    fn respond(&mut self, watch_id: i64, response: WatchResponse) {
        let header = Some(ResponseHeader { revision: self.revision(), ..ResponseHeader::default() });
        // As at etcd, a creation overtakes events and progress.
        let last_created = self.responses.iter().rposition(|earlier| earlier.created);
        let at = if response.created { last_created.map_or(0, |at| at + 1) } else { self.responses.len() };
        self.responses.insert(at, WatchResponse { header, watch_id, ..response });
    }

    fn request(&mut self, request: WatchRequest) {
        let next = self.revision() + 1;
        match request.request_union.expect("a request") {
            RequestUnion::CreateRequest(create) => {
                self.respond(create.watch_id, WatchResponse { created: true, ..WatchResponse::default() });
                let cursor = if create.start_revision == 0 { next } else { create.start_revision };
                assert!(self.watchers.insert(create.watch_id, (create, cursor)).is_none());
            }
            RequestUnion::CancelRequest(cancel) => drop(self.watchers.remove(&cancel.watch_id)),
            RequestUnion::ProgressRequest(_) => {
                if self.watchers.values().all(|(create, cursor)| *cursor == next && create.start_revision < next) {
                    self.respond(NO_WATCHER, WatchResponse::default());
                }
            }
        }
    }

    /// Sends up to `revisions` revisions to a watcher.
    fn serve(&mut self, id: i64, revisions: i64) {
        let (create, cursor) = self.watchers[&id].clone();
        if cursor < self.compacted {
            self.watchers.remove(&id);
            let compact_revision = self.compacted;
            return self.respond(id, WatchResponse { canceled: true, compact_revision, ..WatchResponse::default() });
        }
        let end = (cursor + revisions).min(self.revision() + 1).max(cursor);
        let event = |kv| Event { kv: Some(kv), ..Event::default() };
        let events: Vec<Event> = self.events(&create.key, cursor..end).into_iter().map(event).collect();
        let parts: Vec<&[Event]> = events.chunks(if create.fragment { 1 } else { usize::MAX }).collect();
        for (at, part) in parts.iter().enumerate() {
            self.respond(
                id,
                WatchResponse { events: part.to_vec(), fragment: at + 1 < parts.len(), ..WatchResponse::default() },
            );
        }
        self.watchers.insert(id, (create, end));
    }
}

struct Watched {
    key: Bytes,
    from: i64,
    received: Vec<(i64, i64)>,
}

struct Client {
    deliveries: UnboundedReceiver<Box<Delivery>>,
    /// The request that is not done yet.
    pending: Option<WatchCreateRequest>,
    watchers: BTreeMap<i64, Watched>,
    /// The responses that have no events.
    others: Vec<WatchResponse>,
}

#[derive(Default)]
struct World {
    table: Table,
    member: Member,
    clients: Vec<Client>,
    parked: usize,
}

fn ids(events: Vec<KeyValue>) -> Vec<(i64, i64)> {
    events.iter().map(|kv| (kv.mod_revision, kv.version)).collect()
}

fn watch(key: &'static str, start_revision: i64) -> RequestUnion {
    RequestUnion::CreateRequest(WatchCreateRequest { key: key.into(), start_revision, ..WatchCreateRequest::default() })
}

impl World {
    fn new(clients: usize) -> World {
        let mut world = World::default();
        for id in 0..clients {
            let (queue, deliveries) = Queue::new();
            world.table.open(id as StreamId, queue, Flow::default());
            world.clients.push(Client { deliveries, pending: None, watchers: BTreeMap::new(), others: Vec::new() });
        }
        world
    }

    fn request(&mut self, id: usize, request: RequestUnion) {
        let create =
            if let RequestUnion::CreateRequest(create) = &request { create.clone() } else { Default::default() };
        self.clients[id].pending = Some(create);
        self.table.request(id as StreamId, WatchRequest { request_union: Some(request) });
    }

    fn reconnect(&mut self) {
        (self.member.watchers, self.member.responses) = Default::default();
        self.table.restart().into_iter().for_each(|first| self.member.request(first));
    }

    fn pass_request(&mut self) -> bool {
        self.table.next_request().map(|request| self.member.request(request)).is_some()
    }

    fn pass_response(&mut self) -> bool {
        self.member.responses.pop_front().map(|response| assert!(self.table.receive(response, false).is_ok())).is_some()
    }

    /// Reads one delivery.
    fn read(&mut self, id: usize) -> bool {
        self.table.flush();
        let Ok(mut delivery) = self.clients[id].deliveries.try_recv() else { return false };
        for item in delivery.items.drain(..) {
            match item {
                Item::Events { id: watch_id, from, batch } => {
                    for (first, second) in batch.responses(watch_id, from) {
                        self.on_response(id, [first, second.unwrap_or_default()].concat().into());
                    }
                }
                Item::Response(response) => self.on_response(id, response),
                Item::Done => self.clients[id].pending = None,
                Item::Parked => {
                    self.parked += 1;
                    self.table.resume(id as StreamId);
                }
                Item::End(status) => panic!("{status}"),
            }
        }
        true
    }

    fn on_response(&mut self, id: usize, response: Bytes) {
        let (response, client): (WatchResponse, _) = (decode(response).expect("a response"), &mut self.clients[id]);
        let next = response.header.expect("a header").revision + 1;
        if !response.events.is_empty() {
            let watched = client.watchers.get_mut(&response.watch_id).expect("the watcher exists");
            watched.received.extend(ids(response.events.into_iter().filter_map(|event| event.kv).collect()));
            let expected = ids(self.member.events(&watched.key, watched.from..i64::MAX));
            return assert!(expected.starts_with(&watched.received), "{:?} of {expected:?}", watched.received);
        }
        if response.canceled {
            let watched = client.watchers.remove(&response.watch_id);
            assert!(response.compact_revision == 0 || watched.expect("a watcher").from < response.compact_revision);
        } else if response.created {
            let WatchCreateRequest { key, start_revision, .. } = client.pending.clone().expect("a request");
            let from = if start_revision == 0 { next } else { start_revision };
            assert!(client.watchers.insert(response.watch_id, Watched { key, from, received: Vec::new() }).is_none());
        } else {
            for Watched { key, from, received } in client.watchers.values() {
                assert!(received.starts_with(&ids(self.member.events(key, *from..next))), "progress precedes events");
            }
        }
        client.others.push(response);
    }

    /// Runs two periods without a fault, in which only these clients read.
    fn settle(&mut self, readers: std::ops::Range<usize>) {
        for _ in 0..2 * PERIOD_TICKS {
            self.table.tick();
            loop {
                let requests = std::iter::from_fn(|| self.pass_request().then_some(())).count();
                self.member
                    .watchers
                    .keys()
                    .copied()
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|id| self.member.serve(id, 1 << 20));
                let responses = std::iter::from_fn(|| self.pass_response().then_some(())).count();
                if requests + responses + readers.clone().filter(|id| self.read(*id)).count() == 0 {
                    break;
                }
            }
        }
    }

    fn assert_complete(&self, id: usize) {
        for Watched { key, from, received } in self.clients[id].watchers.values() {
            assert_eq!(*received, ids(self.member.events(key, *from..i64::MAX)));
        }
    }
}

#[test]
fn no_event_is_missed_or_repeated_in_any_order_of_steps() {
    let (mut parked, mut reports) = (0, 0);
    let values = [Bytes::from_static(b"v"), Bytes::from(vec![0; BYTES_MAX / 8])];
    for seed in 0..60 {
        let (mut random, mut world) = (fastrand::Rng::with_seed(seed), World::new(3));
        for _ in 0..1500 {
            let (id, key) = (random.usize(..3), ["a", "b"][random.usize(..2)]);
            let is_idle = world.clients[id].pending.is_none();
            match random.u32(..200) {
                0 => world.reconnect(),
                1 if seed % 2 == 0 => world.member.compacted = world.member.revision(),
                2..8 if is_idle => {
                    let start_revision =
                        if random.bool() { 0 } else { (world.member.revision() + random.i64(-9..5)).max(1) };
                    let create = WatchCreateRequest {
                        key: key.into(),
                        start_revision,
                        fragment: key == "b",
                        ..Default::default()
                    };
                    world.request(id, RequestUnion::CreateRequest(create));
                }
                8..10 if is_idle => {
                    world.request(id, RequestUnion::CancelRequest(WatchCancelRequest { watch_id: random.i64(0..9) }))
                }
                10..16 if is_idle => world.request(id, RequestUnion::ProgressRequest(WatchProgressRequest {})),
                16..24 => {
                    world.member.write(key, random.i64(1..3), &values[usize::from(seed % 6 == 1 && random.bool())])
                }
                24..30 => world.table.tick(),
                30..60 => drop(world.pass_request()),
                60..110 => {
                    let watchers: Vec<i64> = world.member.watchers.keys().copied().collect();
                    random.choice(watchers).into_iter().for_each(|id| world.member.serve(id, random.i64(1..6)));
                }
                110..170 => drop(world.pass_response()),
                // The first client is slow.
                _ if id > 0 || random.u32(..20) == 0 => drop(world.read(id)),
                _ => {}
            }
        }
        world.settle(0..3);
        (0..3).for_each(|id| world.assert_complete(id));
        assert!(world.member.watchers.len() <= 2, "seed {seed}: one feed remains for each key");
        (0..3).for_each(|id| world.table.close(id));
        assert!(world.table.feeds.is_empty());
        parked += world.parked;
        reports +=
            world.clients.iter().flat_map(|client| &client.others).filter(|other| other.watch_id == NO_WATCHER).count();
    }
    assert!(parked > 5 && reports > 50, "{parked} times parked, {reports} reports of progress");
}

#[test]
fn a_client_that_does_not_read_is_parked_and_catches_up() {
    let mut world = World::new(2);
    (0..2).for_each(|id| world.request(id, watch("a", 0)));
    world.settle(0..2);
    assert_eq!(world.member.watchers.len(), 1);
    for _ in 0..12 {
        world.member.write("a", 1, &vec![0; BYTES_MAX / 4].into());
        world.settle(1..2);
    }
    world.assert_complete(1);
    assert!(world.clients[0].deliveries.len() <= 5, "four batches and the mark");
    world.settle(0..2);
    world.assert_complete(0);
    assert_eq!((world.clients[0].watchers[&0].received.len(), world.member.watchers.len()), (12, 1));
}

#[test]
fn a_quiet_watcher_survives_a_compaction_and_the_loss_of_its_member() {
    let mut world = World::new(1);
    world.request(0, watch("a", 0));
    world.settle(0..1);
    (0..5).for_each(|_| world.member.write("b", 1, &Bytes::new()));
    (0..2).for_each(|_| world.settle(0..1));
    world.member.compacted = world.member.revision();
    world.reconnect();
    world.member.write("a", 1, &Bytes::new());
    world.settle(0..1);
    assert_eq!(world.clients[0].watchers[&0].received, [(7, 0)]);
}

#[test]
fn a_watcher_in_the_future_blocks_only_the_progress_of_its_own_stream() {
    let mut world = World::new(3);
    for (id, (key, start_revision)) in [("a", 100), ("b", 0), ("c", 2)].into_iter().enumerate() {
        world.request(id, watch(key, start_revision));
    }
    for responses in 2..4 {
        world.settle(0..3);
        (0..3).for_each(|id| world.request(id, RequestUnion::ProgressRequest(WatchProgressRequest {})));
        world.settle(0..3);
        assert_eq!([0, 1, 2].map(|id| world.clients[id].others.len()), [1, responses, responses]);
        world.reconnect();
    }
}

#[test]
fn a_watcher_of_the_next_revision_needs_no_history() {
    let mut world = World::new(1);
    world.request(0, watch("a", 2));
    while world.pass_request() || world.pass_response() {}
    world.member.write("a", 1, &Bytes::new());
    world.member.compacted = 2;
    assert!(world.member.watchers.values().all(|(_, cursor)| *cursor == 2));
    world.settle(0..1);
    assert_eq!(world.clients[0].watchers[&0].received, [(2, 0)]);
}

#[test]
fn a_late_answer_does_not_cover_a_later_feed() {
    let mut world = World::new(2);
    world.member.write("b", 1, &Bytes::new());
    world.request(0, watch("a", 0));
    world.settle(0..1);
    // The answers to these requests stay in the member's queue.
    for _ in 0..2 * PERIOD_TICKS {
        world.table.tick();
        world.pass_request();
    }
    world.request(1, watch("b", 2));
    assert!(world.pass_request() && world.pass_response() && world.read(1));
    world.request(1, RequestUnion::ProgressRequest(WatchProgressRequest {}));
    world.settle(0..2);
    world.assert_complete(1);
    assert_eq!(world.clients[1].others.last().map(|last| last.watch_id), Some(NO_WATCHER));
}

#[test]
fn a_stale_token_is_replaced_or_ends_the_streams() {
    let mut world = World::new(1);
    world.request(0, watch("a", 0));
    world.settle(0..1);
    let stale =
        || refusal(ResponseHeader::default(), format!("rpc error: code = Unauthenticated desc = {}", STALE_TOKEN[0]));
    world.reconnect();
    assert!(world.table.receive(stale(), true).is_err());
    world.reconnect();
    assert!(world.table.receive(stale(), false).is_ok());
    let delivery = world.clients[0].deliveries.try_recv().expect("the end is flushed");
    assert!(matches!(&delivery.items[..], [Item::End(status)] if status.code() == Code::Unavailable));
}

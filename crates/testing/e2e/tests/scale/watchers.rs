//! Ten thousand watchers of one key, of which one in a hundred does not read.

use crate::memory::{self, MIB};
use crate::slow;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use quorate_client::{Client, WatchStream};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use testkit::http2::{Reader, frame};
use testkit::{TIMEOUT, in_time, put_request};

const CONNECTIONS: usize = 4;
/// Streams that are read.
const STREAMS: usize = 99;
pub const WATCHERS_PER_STREAM: usize = 100;
const PUTS: i64 = 40;
const VALUE_BYTES: usize = 256;
/// The memory limits for ten thousand idle watchers, and for delivering events to them (docs/reference/limits.md).
const WAITING_BYTES: u64 = 64 * MIB;
const DELIVERY_BYTES: u64 = 64 * MIB;

fn create() -> WatchCreateRequest {
    WatchCreateRequest { key: "watched".into(), ..WatchCreateRequest::default() }
}

/// The next expected revision of each watch on a stream.
#[derive(Default)]
struct Cursors(BTreeMap<i64, i64>);

impl Cursors {
    /// Each event once, in order.
    fn take(&mut self, response: &WatchResponse, first: i64) {
        assert!(!response.canceled, "{response:?}");
        let next = self.0.entry(response.watch_id).or_insert(first);
        for event in &response.events {
            let kv = event.kv.as_ref().expect("an event has a key");
            assert_eq!(kv.mod_revision, *next, "watch {}", response.watch_id);
            assert_eq!(kv.value.len(), VALUE_BYTES);
            *next += 1;
        }
    }

    fn is_complete(&self, last: i64) -> bool {
        self.0.len() == WATCHERS_PER_STREAM && self.0.values().all(|&next| next == last + 1)
    }
}

/// Opens a stream and creates its watches. `create` builds the request for each index.
pub async fn open_stream(client: Client, create: impl Fn(usize) -> WatchCreateRequest) -> WatchStream {
    let mut stream = client.watch_stream(create(0)).await.expect("a stream");
    for number in 0..WATCHERS_PER_STREAM {
        if number > 0 {
            stream.create(create(number)).await;
        }
        let created = in_time("a watch", stream.recv()).await.expect("the stream has no error").expect("a response");
        assert!(created.created && !created.canceled);
    }
    stream
}

async fn read_all(mut stream: WatchStream, first: i64, last: i64) {
    let mut cursors = Cursors::default();
    while !cursors.is_complete(last) {
        let response =
            in_time("an event", stream.recv()).await.expect("the stream has no error").expect("the stream is open");
        cursors.take(&response, first);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_watchers_of_one_key_and_some_do_not_read() {
    let cluster = memory::start_single("scale-watchers").await;
    let member = &cluster.members[0];
    let clients: Vec<Client> = (0..CONNECTIONS).map(|_| member.client()).collect();
    memory::reset_peak(member);
    let idle = memory::resident(member);

    let mut opening = tokio::task::JoinSet::new();
    for number in 0..STREAMS {
        opening.spawn(open_stream(clients[number % CONNECTIONS].clone(), |_| create()));
    }
    let streams = opening.join_all().await;
    let mut connection = slow::connect(member, 1_000).await;
    let mut call = connection.begin("/etcdserverpb.Watch/Watch", &[]);
    for _ in 0..WATCHERS_PER_STREAM {
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create())) };
        let message = frame(&prost::Message::encode_to_vec(&request));
        call.send.send_data(message.into(), false).expect("the connection is open");
    }
    let mut slow = Reader::new(call.body().await);
    for _ in 0..WATCHERS_PER_STREAM {
        let created: WatchResponse = slow.next().await.expect("a response");
        assert!(created.created && !created.canceled);
    }
    memory::check("10,000 watchers that wait", memory::peak(member).saturating_sub(idle), WAITING_BYTES);

    memory::reset_peak(member);
    let before = memory::resident(member);
    let writer = &clients[0];
    let header = writer.status().await.expect("a status").header.expect("a header");
    let (first, last) = (header.revision + 1, header.revision + PUTS);
    let begun = Instant::now();
    let mut reading = tokio::task::JoinSet::new();
    streams.into_iter().for_each(|stream| drop(reading.spawn(read_all(stream, first, last))));
    for _ in 0..PUTS {
        let put = put_request("watched", vec![b'v'; VALUE_BYTES]);
        writer.put(put).await.expect("a put");
    }
    // One stream is not read. All others receive every event.
    tokio::time::timeout(4 * TIMEOUT, reading.join_all()).await.expect("all readers get their events");
    println!("all readers received {PUTS} events each after {:?}", begun.elapsed());
    memory::check("delivering events", memory::peak(member).saturating_sub(before), DELIVERY_BYTES);

    // Once the slow stream is read, it receives every event too.
    let mut cursors = Cursors::default();
    while !cursors.is_complete(last) {
        let response = slow.next::<WatchResponse>().await;
        cursors.take(&response.expect("the stream is open"), first);
    }
    memory::check("delivering to the slow stream", memory::peak(member).saturating_sub(before), DELIVERY_BYTES);
    // There are no duplicates.
    let silence = tokio::time::timeout(Duration::from_millis(200), slow.next::<WatchResponse>()).await;
    assert!(silence.is_err(), "{silence:?}");
}

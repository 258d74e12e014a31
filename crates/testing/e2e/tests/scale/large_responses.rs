//! Very large responses for many clients at once: a revision for its watchers, a txn at the gateway, lists of keys.

use crate::memory::{self, MIB};
use crate::{bulk_load, slow};
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use serde_json::{Value, json};
use testkit::http2::{Client, Reader, frame};
use testkit::{Cluster, Member, http1, in_time};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};

const KEYS: usize = 20_000;
const VALUE_BYTES: usize = 10_000;
const LEASE: i64 = 7;
/// The memory limit for all watchers of a test. The response of each has 200 MB.
const WATCHERS_BYTES: u64 = 64 * MIB;

fn key(number: usize, bytes: usize) -> Bytes {
    format!("k{number:0bytes$}").into()
}

/// Starts a member with `keys` keys below `k`, all on one lease.
async fn loaded(title: &str, keys: usize, key_bytes: usize, value_bytes: usize) -> Cluster {
    let cluster = memory::start_single(title).await;
    let client = cluster.members[0].client();
    client.lease_grant(LeaseGrantRequest { id: LEASE, ttl: 3_600 }).await.expect("a lease");
    bulk_load::in_parts(keys, move |numbers| {
        let client = client.clone();
        let puts = numbers.map(move |number| PutRequest {
            key: key(number, key_bytes),
            value: vec![number as u8; value_bytes].into(),
            lease: LEASE,
            ..PutRequest::default()
        });
        async move { bulk_load::put_all(&client, puts).await }
    })
    .await;
    cluster
}

/// Resets the peak, and returns a function that checks its growth.
fn measure<'a>(member: &'a Member, what: &'a str, bytes_max: u64) -> impl FnOnce() + 'a {
    memory::reset_peak(member);
    let before = memory::resident(member);
    move || memory::check(what, memory::peak(member).saturating_sub(before), bytes_max)
}

async fn delete_all(member: &Member) -> i64 {
    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    member.client().delete(delete).await.expect("a deletion").header.expect("a header").revision
}

/// A stream with `count` equal watches, on a connection of its own.
async fn watch(member: &Member, count: usize, start_revision: i64, fragment: bool) -> (Reader, Client) {
    let (key, range_end) = ("k".into(), "l".into());
    let create = WatchCreateRequest { key, range_end, start_revision, fragment, prev_kv: true, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = slow::connect(member, 256 << 10).await;
    let mut call = client.begin(path::WATCH, &[]);
    call.send.send_data(frame(&request.encode_to_vec()).repeat(count).into(), true).expect("the connection is open");
    let mut reader = Reader::new(call.body().await);
    for _ in 0..count {
        assert!(reader.next::<WatchResponse>().await.expect("a response").created);
    }
    (reader, client)
}

/// Checks the deletions of one watch.
async fn read_deletions(reader: &mut Reader, fragment: bool) {
    let mut number = 0;
    while number < KEYS {
        let response: WatchResponse = reader.next().await.expect("a response");
        assert!(!fragment || response.encoded_len() < 2 << 20);
        for event in response.events {
            assert_eq!(event.kv.expect("a key").key, key(number, 8));
            assert!(event.prev_kv.expect("a previous value").value == vec![number as u8; VALUE_BYTES]);
            number += 1;
        }
        assert_eq!(response.fragment, number < KEYS);
        assert!(fragment || !response.fragment);
    }
}

async fn post(member: &Member, path: &str, body: &Value) -> Incoming {
    let stream = http1::connect(member.client_port).await.expect("the member listens");
    let request = http1::request("POST", path, &[], body.to_string()).map(Full::new);
    let response = http1::begin(stream, request).await.expect("a response");
    assert_eq!(response.status(), 200);
    response.into_body()
}

/// Reads up to the end of a line or of the body.
async fn line(body: &mut Incoming) -> Value {
    let mut text = Vec::new();
    while !text.ends_with(b"\n")
        && let Some(frame) = in_time("a chunk", body.frame()).await
    {
        text.extend_from_slice(frame.expect("a chunk").data_ref().expect("data"));
    }
    serde_json::from_slice(&text).expect("JSON")
}

fn create(start_revision: i64, fragment: bool) -> Value {
    json!({ "create_request": {
        "key": "aw==", "range_end": "bA==", "prev_kv": true, "start_revision": start_revision, "fragment": fragment,
    } })
}

async fn http_watch(member: &Member, start_revision: i64, fragment: bool) -> Incoming {
    let mut body = post(member, "/v3/watch", &create(start_revision, fragment)).await;
    assert_eq!(line(&mut body).await["result"]["created"], true);
    body
}

type Socket = WebSocketStream<TokioIo<Upgraded>>;

async fn socket_watch(member: &Member) -> Socket {
    let upgraded = slow::upgrade(member, "/v3/watch").await;
    let config = WebSocketConfig::default().max_message_size(None).max_frame_size(None);
    let mut socket = WebSocketStream::from_raw_socket(upgraded, Role::Client, Some(config)).await;
    socket.send(Message::text(create(0, false).to_string())).await.expect("the message is sent");
    assert_eq!(message(&mut socket).await["result"]["created"], true);
    socket
}

async fn message(socket: &mut Socket) -> Value {
    let message = in_time("a message", socket.next()).await.expect("the WebSocket is open").expect("a message");
    serde_json::from_slice(&message.into_data()).expect("JSON")
}

/// The number of events with a previous value.
fn events(line: &Value) -> usize {
    let events = line["result"]["events"].as_array().expect("events");
    events
        .iter()
        .filter(|event| event["prev_kv"]["value"].as_str().is_some_and(|text| text.len() > VALUE_BYTES))
        .count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_revision_is_streamed_over_grpc() {
    let cluster = loaded("scale-revision-grpc", KEYS, 8, VALUE_BYTES).await;
    let member = &cluster.members[0];
    let mut live = Vec::new();
    for fragment in [false, true, false, true] {
        live.push(watch(member, 1, 0, fragment).await);
    }
    let check = measure(member, "four watchers of a large revision", WATCHERS_BYTES);
    let revision = delete_all(member).await;
    // The others wait unread meanwhile.
    read_deletions(&mut live[0].0, false).await;
    read_deletions(&mut live[1].0, true).await;
    check();

    let check = measure(member, "four watchers of a large revision in history", WATCHERS_BYTES);
    let mut behind = Vec::new();
    for fragment in [false, true, false, true] {
        behind.push(watch(member, 1, revision, fragment).await);
    }
    read_deletions(&mut behind[2].0, false).await;
    read_deletions(&mut behind[3].0, true).await;
    check();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_revision_is_streamed_at_the_gateway() {
    let cluster = loaded("scale-revision-gateway", KEYS, 8, VALUE_BYTES).await;
    let member = &cluster.members[0];
    let mut body = http_watch(member, 0, false).await;
    let check = measure(member, "one watcher of a large revision at the gateway", WATCHERS_BYTES);
    let revision = delete_all(member).await;
    assert_eq!(events(&line(&mut body).await), KEYS);
    check();

    let check = measure(member, "eight slow watchers of a large revision at the gateway", WATCHERS_BYTES);
    let mut slow = Vec::new();
    for number in 0..8 {
        slow.push(http_watch(member, revision, number % 2 == 1).await);
    }
    let mut count = 0;
    while count < KEYS {
        let line = line(&mut slow[7]).await;
        count += events(&line);
        assert_eq!(line["result"]["fragment"] == true, count < KEYS);
    }
    check();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_lease_is_streamed_to_many_watchers() {
    let cluster = loaded("scale-revision-many", KEYS, 8, VALUE_BYTES).await;
    let member = &cluster.members[0];
    let mut crowded = watch(member, 2_000, 0, true).await;
    let mut unread = Vec::new();
    for _ in 0..memory::number("UNREAD", 30) {
        unread.push(watch(member, 1, 0, false).await);
    }
    let mut socket = socket_watch(member).await;
    let check =
        measure(member, "a large revision for a crowded stream, unread streams and a WebSocket", WATCHERS_BYTES);
    member.client().lease_revoke(LEASE).await.expect("a revocation");
    read_deletions(&mut crowded.0, true).await;
    read_deletions(&mut crowded.0, true).await;
    assert_eq!(events(&message(&mut socket).await), KEYS);
    check();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_streams_that_catch_up_share_a_limit() {
    let cluster = loaded("scale-history", 2_000, 8, VALUE_BYTES).await;
    let member = &cluster.members[0];
    let check = measure(member, "100 unread streams that catch up", 160 * MIB);
    let mut unread = Vec::new();
    for _ in 0..100 {
        let (mut reader, client) = watch(member, 1, 2, false).await;
        let first: WatchResponse = reader.next().await.expect("a response");
        unread.push((reader, client, first.events.len()));
    }
    let (reader, _, count) = &mut unread[99];
    while *count < 2_000 {
        *count += reader.next::<WatchResponse>().await.expect("a response").events.len();
    }
    assert_eq!(*count, 2_000);
    check();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_txns_at_the_gateway_stay_within_the_budget() {
    let cluster = loaded("scale-txn-gateway", 2_000, 8, VALUE_BYTES).await;
    let member = &cluster.members[0];
    let check = measure(member, "five unread txns of 20 MB at the gateway", 160 * MIB);
    let txn = json!({ "success": [{ "request_range": { "key": "aw==", "range_end": "bA==" } }] });
    let mut bodies = Vec::new();
    for _ in 0..5 {
        bodies.push(post(member, "/v3/kv/txn", &txn).await);
    }
    for body in &mut bodies {
        assert_eq!(line(body).await["responses"][0]["response_range"]["kvs"].as_array().map(Vec::len), Some(2_000));
    }
    check();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_keys_of_a_lease_are_listed_within_the_budget() {
    let cluster = loaded("scale-lease-keys", KEYS, 500, 0).await;
    let member = &cluster.members[0];
    // Beside the budget of 128 MiB, the allocator keeps a varying number of freed responses. All would take over 500.
    let check = measure(member, "50 lists of 10 MB of a lease's keys", 288 * MIB);
    let list = async |_| {
        let mut client = slow::connect(member, 64 << 10).await;
        let request = LeaseTimeToLiveRequest { id: LEASE, keys: true };
        let mut reader = Reader::new(client.start(path::LEASE_TIME_TO_LIVE, &request).body().await);
        reader.next::<LeaseTimeToLiveResponse>().await.expect("a response").keys.len()
    };
    assert_eq!(join_all((0..50).map(list)).await, [KEYS; 50]);
    check();
}

//! A revision that is too large to hold in memory for each watcher, over gRPC, HTTP and a WebSocket.

use super::websocket;
use crate::single::Single;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http_body_util::{BodyExt, Full};
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use serde_json::Value;
use testkit::http2::{Client, Reader, frame};
use testkit::{http1, in_time, put_request};

const KEYS: usize = 1_100;
const VALUE_BYTES: usize = 8_000;
const UNREAD: usize = 20;
const WATCH: &str = r#"{"create_request":{"key":"aw==","range_end":"bA==","prev_kv":true}}"#;

fn key(number: usize) -> String {
    format!("k{number:04}")
}

fn value(number: usize) -> Vec<u8> {
    vec![number as u8; VALUE_BYTES]
}

async fn watch(member: &Single, start_revision: i64, fragment: bool) -> (Reader, Client) {
    let (key, range_end) = ("k".into(), "l".into());
    let create = WatchCreateRequest { key, range_end, start_revision, fragment, prev_kv: true, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = member.grpc().await;
    let mut call = client.begin(path::WATCH, &[]);
    call.send.send_data(frame(&request.encode_to_vec()).into(), true).expect("the connection is open");
    let mut reader = Reader::new(call.body().await);
    assert!(reader.next::<WatchResponse>().await.expect("a response").created);
    (reader, client)
}

/// Checks the deletions, and returns the number of their responses.
async fn read_deletions(reader: &mut Reader) -> usize {
    let (mut events, mut responses) = (Vec::new(), 0);
    while events.len() < KEYS {
        let response: WatchResponse = reader.next().await.expect("a response");
        events.extend(response.events);
        responses += 1;
        assert_eq!(response.fragment, events.len() < KEYS);
    }
    assert_eq!(events.len(), KEYS);
    for (number, event) in events.into_iter().enumerate() {
        assert_eq!(event.kv.expect("a key").key, key(number));
        assert!(event.prev_kv.expect("a previous value").value == value(number));
    }
    responses
}

fn check_line(line: &Value) {
    let events = line["result"]["events"].as_array().expect("events");
    assert_eq!(events.len(), KEYS);
    for (number, event) in events.iter().enumerate() {
        assert_eq!(event["type"], "DELETE");
        assert!(event["prev_kv"]["value"] == BASE64_STANDARD.encode(value(number)));
    }
}

#[tokio::test]
async fn a_large_revision_is_streamed_to_each_watcher() {
    let member = Single::start_as(testkit::our_program(), &["--max-txn-ops=220", "--max-request-bytes=2000000"]).await;
    let client = member.client();
    for first in (0..KEYS).step_by(220) {
        let put = |number| put_request(key(number), value(number));
        let success = (first..first + 220).map(|number| RequestOp { request: Some(Request::RequestPut(put(number))) });
        client.txn(TxnRequest { success: success.collect(), ..Default::default() }).await.expect("a txn");
    }
    let mut unread = Vec::new();
    for _ in 0..UNREAD {
        unread.push(watch(&member, 0, false).await);
    }
    let mut fragmented = watch(&member, 0, true).await;
    let request = http1::request("POST", "/v3/watch", &[], WATCH).map(Full::new);
    let mut body = http1::begin(member.connect().await, request).await.expect("a response").into_body();
    let mut socket = websocket::open(&member, "/v3/watch").await;
    websocket::send(&mut socket, WATCH).await;
    assert_eq!(websocket::receive(&mut socket).await.expect("a response")["result"]["created"], true);

    let before = member.resident_bytes();
    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let revision = client.delete(delete).await.expect("a deletion").header.expect("a header").revision;
    assert_eq!(read_deletions(&mut fragmented.0).await, 4);
    for (fragment, responses) in [(false, 1), (true, 4)] {
        assert_eq!(read_deletions(&mut watch(&member, revision, fragment).await.0).await, responses);
    }
    let growth = member.resident_bytes().saturating_sub(before);
    assert!(growth < UNREAD * KEYS * VALUE_BYTES / 3, "the unread watchers took {growth} bytes");

    // A compaction does not affect the responses that have begun.
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    assert_eq!(read_deletions(&mut unread[0].0).await, 1);
    check_line(&websocket::receive(&mut socket).await.expect("a response"));
    let (mut text, mut lines) = (Vec::new(), 0);
    while lines < 2 {
        let frame = in_time("a chunk", body.frame()).await.expect("the stream is open").expect("a chunk");
        let data = frame.into_data().expect("data");
        lines += data.iter().filter(|&&byte| byte == b'\n').count();
        text.extend_from_slice(&data);
    }
    let line = text.split(|&byte| byte == b'\n').nth(1).expect("two lines");
    check_line(&serde_json::from_slice(line).expect("JSON"));

    // The stream continues.
    client.put(put_request("k", "")).await.expect("a put");
    assert_eq!(unread[0].0.next::<WatchResponse>().await.expect("a response").events.len(), 1);
    assert_eq!(websocket::receive(&mut socket).await.expect("a response")["result"]["events"][0]["kv"]["key"], "aw==");
}

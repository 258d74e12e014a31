//! Streaming responses: one line of JSON for each message.

use super::lines::{duplex, stream};
use crate::single::Single;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::path::PathBuf;
use testkit::http1::{ask, request};

/// A request that must succeed.
async fn succeed(member: &Single, path: &str, body: &str) {
    let answer = member.post(path, body).await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
}

async fn put(member: &Single, key: &str, value: &[u8]) {
    let (key, value) = (BASE64_STANDARD.encode(key), BASE64_STANDARD.encode(value));
    succeed(member, "/v3/kv/put", &json!({ "key": key, "value": value }).to_string()).await;
}

/// Reads a snapshot to its end.
async fn snapshot(member: &Single) -> Vec<u8> {
    let mut lines = stream(member, "/v3/maintenance/snapshot", "{}").await;
    let mut file = Vec::new();
    while let Some(line) = lines.next().await {
        assert!(line["result"].is_object(), "{line}");
        let blob = line["result"]["blob"].as_str().unwrap_or_default();
        assert!(blob.len() < 60_000, "a line fits a buffer of 64 KiB");
        file.extend(BASE64_STANDARD.decode(blob).expect("base64"));
    }
    file
}

/// A watch response without its header.
fn watch_result(line: Option<Value>) -> Value {
    let mut line = line.expect("the watch is open");
    let result = line["result"].as_object_mut().unwrap_or_else(|| panic!("no result"));
    assert!(result.remove("header").is_some_and(|header| header["member_id"].is_string()));
    line["result"].take()
}

async fn watch_in_lines(program: PathBuf) {
    let member = Single::start_as(program, &[]).await;
    // All requests of a body are passed on.
    let body = r#"{"create_request":{"key":"YQ==","prev_kv":true}} {"create_request":{"key":"Yg==","watch_id":"7"}}
        {"cancel_request":{"watch_id":7}}{"progress_request":{}}"#;
    let mut watch = stream(&member, "/v3/watch", body).await;
    assert_eq!(watch.status, 200);
    let mut answers = Vec::new();
    while answers.len() < 4 {
        answers.push(watch_result(watch.next().await));
    }
    // In etcd, the progress response can overtake earlier ones.
    answers.sort_by_key(|answer| answer["watch_id"] == "-1");
    let created = [json!({ "created": true }), json!({ "watch_id": "7", "created": true })];
    assert_eq!(answers[..2], created);
    assert_eq!(answers[2..], [json!({ "watch_id": "7", "canceled": true }), json!({ "watch_id": "-1" })]);
    put(&member, "a", b"1").await;
    let one = json!({ "key": "YQ==", "create_revision": "2", "mod_revision": "2", "version": "1", "value": "MQ==" });
    assert_eq!(watch_result(watch.next().await), json!({ "events": [{ "kv": one }] }));
    succeed(&member, "/v3/kv/deleterange", r#"{"key":"YQ=="}"#).await;
    let deleted = json!({ "type": "DELETE", "kv": { "key": "YQ==", "mod_revision": "3" }, "prev_kv": one });
    assert_eq!(watch_result(watch.next().await), json!({ "events": [deleted] }));
}

#[tokio::test]
async fn a_watch_sends_one_line_per_response() {
    watch_in_lines(testkit::our_program()).await;
}

/// etcd reads the whole request before it responds, so it needs a WebSocket for this.
#[tokio::test]
async fn a_request_can_continue_during_its_response() {
    let member = Single::start().await;
    let (mut requests, mut watch) = duplex(&member, "/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#).await;
    assert_eq!(watch_result(watch.next().await), json!({ "created": true }));
    for piece in [r#"{"cancel_requ"#, r#"est":{}}"#] {
        requests.send_data(Bytes::from_static(piece.as_bytes())).await.expect("the request is still open");
    }
    assert_eq!(watch_result(watch.next().await), json!({ "canceled": true }));
    requests.send_data(Bytes::from_static(b"no object")).await.expect("the request is still open");
    let last = watch.next().await.expect("a line for the failure");
    assert_eq!(last["error"]["code"], 3, "{last}");
    assert_eq!(watch.next().await, None);
}

#[tokio::test]
async fn a_watch_that_is_malformed_is_refused_and_not_left_waiting() {
    let member = Single::start().await;
    let answer = member.post("/v3/watch", r#"{"create_request":{"key":1}}"#).await;
    assert_eq!(answer.status, 400);
    assert_eq!(answer.json()["error"]["code"], 3);
}

#[tokio::test]
async fn a_disconnect_ends_the_watch() {
    let member = Single::start().await;
    let watchers = async || {
        let page = member.get("/metrics").await.text();
        let row = page.lines().find_map(|line| line.strip_prefix("etcd_debugging_mvcc_watcher_total "));
        row.expect("watchers are counted").to_owned()
    };
    let mut watch = stream(&member, "/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#).await;
    watch.next().await.expect("it is created");
    testkit::until("the watcher is counted", async || (watchers().await == "1").then_some(())).await;
    drop(watch);
    testkit::until("the watcher is gone", async || (watchers().await == "0").then_some(())).await;
}

#[tokio::test]
async fn a_disconnect_removes_the_waiter_from_a_lock() {
    let member = Single::start().await;
    for lease in ["26", "27"] {
        succeed(&member, "/v3/lease/grant", &json!({ "TTL": 600, "ID": lease }).to_string()).await;
    }
    assert_eq!(member.post("/v3/lock/lock", r#"{"name":"bA==","lease":"26"}"#).await.status, 200);
    let count = async || {
        let range = r#"{"key":"bA==","range_end":"bQ==","count_only":true}"#;
        member.post("/v3/kv/range", range).await.json()["count"].clone()
    };
    let waits = async {
        member.post("/v3/lock/lock", r#"{"name":"bA==","lease":"27"}"#).await;
        panic!("another client holds the lock");
    };
    tokio::select! {
        () = waits => {}
        () = testkit::until("it waits", async || (count().await == "2").then_some(())) => {}
    }
    testkit::until("its key is gone", async || (count().await == "1").then_some(())).await;
}

async fn wait_for_a_lock_with_a_deadline(program: PathBuf) {
    let is_ours = program == testkit::our_program();
    let member = Single::start_as(program, &[]).await;
    for lease in ["26", "27"] {
        succeed(&member, "/v3/lease/grant", &json!({ "TTL": 600, "ID": lease }).to_string()).await;
    }
    assert_eq!(member.post("/v3/lock/lock", r#"{"name":"bA==","lease":"26"}"#).await.status, 200);
    // The deadline must pass during the wait. etcd has other errors while it writes the key.
    let lock = request("POST", "/v3/lock/lock", &[("grpc-timeout", "4S")], r#"{"name":"bA==","lease":"27"}"#);
    let answer = ask(member.client_port, lock).await;
    let says = |message: &str| answer.json() == json!({ "code": 4, "message": message });
    // etcd's gateway and its gRPC server have the same deadline. Either may report it first.
    let is_reset = !is_ours && says("stream terminated by RST_STREAM with error code: CANCEL");
    assert!(answer.status == 504 && (says("context deadline exceeded") || is_reset), "{answer:?}");
    testkit::until("its key was written and deleted", async || {
        let keys = member.post("/v3/kv/range", r#"{"key":"bA==","range_end":"bQ=="}"#).await.json();
        (keys["count"] == "1" && keys["header"]["revision"] == "4").then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_deadline_removes_the_waiter_from_a_lock() {
    wait_for_a_lock_with_a_deadline(testkit::our_program()).await;
}

async fn verify_a_snapshot(program: PathBuf) {
    let member = Single::start_as(program, &[]).await;
    put(&member, "a", &[7; 100_000]).await;
    let file = snapshot(&member).await;
    let (database, hash) = file.split_at(file.len() - 32);
    assert!(database.len() > 100_000 && database.len() % 512 == 0);
    assert_eq!(Sha256::digest(database)[..], *hash);
}

#[tokio::test]
async fn a_snapshot_arrives_whole() {
    verify_a_snapshot(testkit::our_program()).await;
}

async fn observe_two_leaders(program: PathBuf) {
    let member = Single::start_as(program, &[]).await;
    succeed(&member, "/v3/lease/grant", r#"{"TTL":100,"ID":"26"}"#).await;
    succeed(&member, "/v3/election/campaign", r#"{"name":"ZQ==","lease":"26","value":"MQ=="}"#).await;
    let mut leaders = stream(&member, "/v3/election/observe", r#"{"name":"ZQ=="}"#).await;
    assert_eq!(leaders.next().await.expect("a leader")["result"]["kv"]["value"], "MQ==");
    let leader = r#"{"leader":{"name":"ZQ==","key":"ZS8xYQ==","rev":"2","lease":"26"},"value":"Mg=="}"#;
    assert_eq!(member.post("/v3/election/proclaim", leader).await.status, 200);
    assert_eq!(leaders.next().await.expect("a leader")["result"]["kv"]["value"], "Mg==");
}

#[tokio::test]
async fn observers_receive_each_leader() {
    observe_two_leaders(testkit::our_program()).await;
}

/// The response is converted to JSON incrementally.
#[tokio::test]
async fn a_long_response_arrives_whole() {
    let member = Single::start().await;
    for number in 0..8_u8 {
        put(&member, &number.to_string(), &vec![number; 1 << 20]).await;
    }
    let answer = member.post("/v3/kv/range", r#"{"key":"AA==","range_end":"AA=="}"#).await.json();
    assert_eq!(answer["count"], "8");
    assert_eq!(answer["header"]["revision"], "9");
    let kvs = answer["kvs"].as_array().expect("keys");
    for (number, kv) in (0..).zip(kvs) {
        let value = BASE64_STANDARD.decode(kv["value"].as_str().expect("a value")).expect("base64");
        assert!(value.len() == 1 << 20 && value.iter().all(|byte| *byte == number));
    }
    assert_eq!(kvs.len(), 8);
}

/// Unread data stays in the store and is not buffered for each client.
#[tokio::test]
async fn clients_that_do_not_read_cost_little_memory() {
    const VALUES: usize = 32;
    /// A member sends eight snapshots at once, and one of them is read.
    const STREAMS: usize = 7;
    /// The limit for all clients together. It is less than the JSON of one snapshot.
    const HELD_BYTES_MAX: usize = 40 << 20;
    let member = Single::start().await;
    for number in 0..VALUES {
        put(&member, &number.to_string(), &vec![number as u8; 1 << 20]).await;
    }
    let before = member.resident_bytes();
    let mut unread = Vec::new();
    for _ in 0..STREAMS {
        let mut snapshot = stream(&member, "/v3/maintenance/snapshot", "{}").await;
        assert!(snapshot.next().await.expect("it begins")["result"].is_object());
        unread.push(snapshot);
    }
    // Without backpressure, the unread streams would be fully buffered by the time this one ends.
    assert!(snapshot(&member).await.len() > VALUES << 20, "others are served");
    let held = member.resident_bytes().saturating_sub(before);
    println!("{held} bytes are held for {STREAMS} clients");
    assert!(held < HELD_BYTES_MAX, "{held} bytes for {STREAMS} clients");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_sends_one_line_per_response() {
        watch_in_lines(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn etcd_removes_the_waiter_at_its_deadline() {
        wait_for_a_lock_with_a_deadline(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn a_snapshot_of_etcd_arrives_whole() {
        verify_a_snapshot(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn observers_of_etcd_receive_each_leader() {
        observe_two_leaders(testkit::etcd_3_7("etcd")).await;
    }
}

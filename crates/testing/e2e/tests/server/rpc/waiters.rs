//! The memory cost of lock waiters, and their removal when the connection closes.

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseLeasesRequest, LeaseLeasesResponse, PutResponse, WatchCreateRequest,
};
use proto::methods::path;
use proto::mvccpb::event::EventType;
use proto::v3lockpb::{LockRequest, LockResponse};
use testkit::put_request;

use super::watch::Watching;
use crate::single::Single;
use testkit::http2::{Client, frame};

/// The number of leases in Keeper. The put ensures that Keeper has received all earlier changes.
async fn leases(client: &mut Client) -> usize {
    let _: PutResponse = client.unary(path::PUT, put_request("heard", "")).await;
    let all: LeaseLeasesResponse = client.unary(path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    all.leases.len()
}

/// Reads events until the number of keys has changed from `before` to `count`.
async fn listen(watching: &mut Watching, before: usize, count: usize) {
    let mut keys = before;
    while keys != count {
        for event in watching.next().await.events {
            match event.r#type() {
                EventType::Put => keys += 1,
                EventType::Delete => keys -= 1,
            }
        }
    }
}

#[tokio::test]
async fn a_waiter_is_small_and_is_removed_with_its_connection() {
    const WAITERS: usize = 2_000;
    /// Covers an HTTP/2 stream, a task, a watch on two keys, a lease and a key.
    const WAITER_BYTES_MAX: usize = 24 * 1024;
    let member = Single::start().await;
    let mut holder = member.grpc().await;
    let granted: LeaseGrantResponse = holder.unary(path::LEASE_GRANT, LeaseGrantRequest { ttl: 600, id: 7 }).await;
    let request = LockRequest { name: "many".into(), lease: granted.id };
    let held: LockResponse = holder.unary(path::LOCK, request).await;
    assert_eq!(held.key, "many/7");

    // `h2` counts small buffered frames against this window, and there may be thousands.
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(16 << 20);
    let mut watcher = Client::with(member.connect().await, &builder).await;
    let mut watching = Watching::open(&mut watcher).await;
    let queue = WatchCreateRequest { key: "many/".into(), range_end: "many0".into(), ..Default::default() };
    watching.create(queue).await;
    let mut waiters = member.grpc().await;
    let before = member.resident_bytes();
    let mut calls = Vec::new();
    for _ in 0..WAITERS {
        let mut waiting = waiters.begin(path::LOCK, &[]);
        let request = LockRequest { name: "many".into(), lease: 0 };
        waiting.send.send_data(Bytes::from(frame(&request.encode_to_vec())), true).unwrap();
        calls.push(waiting);
    }
    // Each waiter with a key has a lease, and both are deleted together.
    listen(&mut watching, 1, WAITERS + 1).await;
    assert_eq!(leases(&mut holder).await, WAITERS + 1);
    let each = member.resident_bytes().saturating_sub(before) / WAITERS;
    assert!(each <= WAITER_BYTES_MAX, "{each} bytes for each waiter");

    drop(calls);
    drop(waiters);
    listen(&mut watching, WAITERS + 1, 1).await;
    assert_eq!(leases(&mut holder).await, 1);
}

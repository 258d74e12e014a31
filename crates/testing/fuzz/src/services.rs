//! The gRPC services: calls of every method with arbitrary messages, to an embedded member. Each call gets a response
//! or a status, the member keeps serving, and a watch of all keys receives each revision once and in order.

mod call;
pub(crate) mod member;
mod seeds;

pub use member::run_input;
pub use seeds::seeds;

use call::{Call, Client};
use proto::etcdserverpb as pb;
use proto::methods::{METHODS, Method, path};
use std::collections::BTreeMap;

/// Calls that never end by themselves, or may block on others.
const LONG_LIVED: [&str; 5] =
    [path::WATCH, path::ELECTION_OBSERVE, path::HEALTH_WATCH, path::LOCK, path::ELECTION_CAMPAIGN];
/// The maximum number of calls per input. Further calls are skipped.
const CALLS_MAX: usize = 64;
/// Flag in the method byte: send the message on the method's open call.
const CONTINUE: u8 = 0x80;
/// The status codes that a single member may return.
const CODES: [&str; 10] = ["0", "2", "3", "5", "8", "9", "11", "12", "13", "15"];

/// The method that a piece's first byte selects.
fn method(number: u8) -> &'static Method {
    &METHODS[usize::from(number & !CONTINUE) % METHODS.len()]
}

/// The byte that selects a method.
fn number(path: &str) -> u8 {
    METHODS.iter().position(|method| method.path == path).expect("a method") as u8
}

async fn feed(client: &mut Client, bytes: &[u8]) {
    let mut all = client.begin(path::WATCH);
    all.send(&watch_all(), false);
    let created: pb::WatchResponse = all.next().await;
    assert!(created.created && !created.canceled, "{created:?}");
    let mut open: BTreeMap<&str, Vec<Call>> = BTreeMap::new();
    for piece in crate::framing::pieces(bytes).into_iter().take(CALLS_MAX) {
        let Some((&first, message)) = piece.split_first() else { continue };
        let method = method(first);
        // Without a token, all later inputs would be refused.
        if method.path == path::AUTH_ENABLE {
            continue;
        }
        let begun = open.entry(method.path).or_default();
        if let Some(call) = begun.last_mut()
            && method.client_streaming
            && first & CONTINUE != 0
        {
            call.send(message, false);
            continue;
        }
        let mut call = client.begin(method.path);
        let is_long_lived = LONG_LIVED.contains(&method.path);
        call.send(message, !(is_long_lived && method.client_streaming));
        if is_long_lived {
            begun.push(call);
            continue;
        }
        let (code, reason) = call.end().await;
        assert!(CODES.contains(&code.as_str()), "{}: {code} {reason}", method.path);
        assert_eq!(code == "0", reason.is_empty(), "{}: {code} {reason}", method.path);
    }
    disarm(client).await;
    let revision = check_health(client).await;
    follow(&mut all, created.header.expect("a header").revision, revision).await;
    for (path, calls) in open {
        calls.into_iter().for_each(|call| check_open_call(path, call));
    }
    drop(all);
    clean_up(client).await;
}

fn watch_all() -> Vec<u8> {
    let create = pb::WatchCreateRequest { range_end: vec![0].into(), ..Default::default() };
    let create = pb::watch_request::RequestUnion::CreateRequest(create);
    prost::Message::encode_to_vec(&pb::WatchRequest { request_union: Some(create) })
}

/// Checks that each revision up to `revision` arrives once and in order, unless a compaction or a CORRUPT alarm ends
/// the watch.
async fn follow(all: &mut Call, before: i64, revision: i64) {
    let mut last = before;
    while last < revision {
        let response: pb::WatchResponse = match all.try_next().await {
            Ok(response) => response,
            Err((_, reason)) => return assert_eq!(reason, "etcdserver: corrupt cluster"),
        };
        if response.canceled {
            assert!(response.compact_revision > last, "{response:?} after {last}");
            return;
        }
        for event in &response.events {
            let event_revision = event.kv.as_ref().expect("an event has a key").mod_revision;
            assert!(event_revision == last || event_revision == last + 1, "revision {event_revision} after {last}");
            last = event_revision;
        }
    }
}

/// Checks the responses that an open call has received, without waiting for more.
fn check_open_call(path: &str, mut call: Call) {
    let mut last: BTreeMap<i64, i64> = BTreeMap::new();
    for message in call.received() {
        if path != path::WATCH {
            continue;
        }
        let response: pb::WatchResponse = prost::Message::decode(message).expect("a response");
        if response.created {
            last.remove(&response.watch_id);
        }
        for event in &response.events {
            let event_revision = event.kv.as_ref().expect("an event has a key").mod_revision;
            let before = last.insert(response.watch_id, event_revision).unwrap_or(0);
            assert!(event_revision >= before, "watch {} received {event_revision} after {before}", response.watch_id);
        }
    }
}

/// Checks that the member serves reads, leases and its status. Returns its revision.
async fn check_health(client: &mut Client) -> i64 {
    let _: pb::StatusResponse = client.unary(path::STATUS, &pb::StatusRequest {}).await;
    let left = pb::LeaseTimeToLiveRequest { id: 1, keys: true };
    let _: pb::LeaseTimeToLiveResponse = client.unary(path::LEASE_TIME_TO_LIVE, &left).await;
    let range = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let found: pb::RangeResponse = client.unary(path::RANGE, &range).await;
    assert_eq!(found.count as usize, found.kvs.len());
    found.header.expect("a header").revision
}

/// Disarms every alarm.
async fn disarm(client: &mut Client) {
    let alarms: pb::AlarmResponse = client.unary(path::ALARM, &pb::AlarmRequest::default()).await;
    for alarm in alarms.alarms {
        let request = pb::AlarmRequest { action: 2, member_id: alarm.member_id, alarm: alarm.alarm };
        let _: pb::AlarmResponse = client.unary(path::ALARM, &request).await;
    }
}

/// Removes all users, roles, leases and keys, so that only revisions carry over to the next input.
async fn clean_up(client: &mut Client) {
    let users: pb::AuthUserListResponse = client.unary(path::USER_LIST, &pb::AuthUserListRequest {}).await;
    for name in users.users {
        let _: pb::AuthUserDeleteResponse = client.unary(path::USER_DELETE, &pb::AuthUserDeleteRequest { name }).await;
    }
    let roles: pb::AuthRoleListResponse = client.unary(path::ROLE_LIST, &pb::AuthRoleListRequest {}).await;
    for role in roles.roles {
        let _: pb::AuthRoleDeleteResponse = client.unary(path::ROLE_DELETE, &pb::AuthRoleDeleteRequest { role }).await;
    }
    let leases: pb::LeaseLeasesResponse = client.unary(path::LEASE_LEASES, &pb::LeaseLeasesRequest {}).await;
    for lease in leases.leases {
        let mut call = client.begin(path::LEASE_REVOKE);
        call.send(&prost::Message::encode_to_vec(&pb::LeaseRevokeRequest { id: lease.id }), true);
        // The lease may have expired.
        let (code, reason) = call.end().await;
        assert!(["0", "5"].contains(&code.as_str()), "{code} {reason}");
    }
    let all = pb::DeleteRangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let gone: pb::DeleteRangeResponse = client.unary(path::DELETE_RANGE, &all).await;
    if gone.deleted > 0 {
        let revision = gone.header.expect("a header").revision;
        let compaction = pb::CompactionRequest { revision, physical: false };
        let _: pb::CompactionResponse = client.unary(path::COMPACT, &compaction).await;
    }
}

//! Checks that precede a request: API version, quota and shutdown.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request};
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use tokio::time::timeout;

use testkit::http2::{data, frame, messages};
use super::member::{Member, ask, call, refused};

#[tokio::test]
async fn the_api_version_may_be_any_utf8_text() {
    let member = Member::start().await;
    let mut client = member.client().await;
    for (version, code) in [(&b"3.7"[..], "0"), (b"", "0"), (b"no version", "0"), (b"\xff\xfe", "3")] {
        let request = Request::post(format!("http://localhost{}", path::STATUS))
            .header("te", "trailers")
            .header("content-type", "application/grpc")
            .header("client-api-version", HeaderValue::from_bytes(version).unwrap());
        let mut call = client.send(request.body(()).unwrap(), false);
        call.send.send_data(Bytes::from(frame(b"")), true).unwrap();
        let (answered, message) = call.answer().await.grpc();
        assert_eq!(answered, code, "{version:?}");
        assert_eq!(message, if code == "0" { "" } else { "etcdserver: invalid client api version" });
    }
}

/// Over the quota, a member refuses writes that add data, and raises an alarm that makes all members do so.
#[tokio::test]
async fn the_quota_is_enforced() {
    let flags = ["--quota-backend-bytes", "200000", "--auto-disarm-nospace=false"];
    let member = Member::start_as(testkit::our_program(), &flags).await;
    let mut client = member.client().await;
    let put = |number: i64| {
        let key = format!("k{number}").into();
        PutRequest { key, value: vec![b'v'; 10_000].into(), ..Default::default() }
    };
    let no_space = ("8".to_owned(), "etcdserver: mvcc: database space exceeded".to_owned());
    let mut fitted = 0;
    let outcome = loop {
        let outcome = ask(&mut client, path::PUT, put(fitted)).await.grpc();
        if outcome.0 != "0" {
            break outcome;
        }
        fitted += 1;
        assert!(fitted < 100, "200,000 bytes cannot hold {fitted} puts of 10,000");
    };
    assert_eq!(outcome, no_space);
    assert!(fitted > 5, "{fitted} puts fit");
    let alarms: AlarmResponse = call(&mut client, path::ALARM, AlarmRequest::default()).await;
    let status: StatusResponse = call(&mut client, path::STATUS, StatusRequest {}).await;
    assert_eq!(alarms.alarms, [AlarmMember { member_id: status.leader, alarm: 1 }]);
    assert_eq!(status.errors, [format!("memberID:{} alarm:NOSPACE", status.leader)]);

    // If no space was freed, the next write raises the alarm again.
    let disarm = AlarmRequest { action: 2, member_id: status.leader, alarm: 1 };
    let _: AlarmResponse = call(&mut client, path::ALARM, disarm).await;
    let none: AlarmResponse = call(&mut client, path::ALARM, AlarmRequest::default()).await;
    assert_eq!(none.alarms, []);
    assert_eq!(refused(&mut client, path::PUT, put(0)).await, no_space);
    let again: AlarmResponse = call(&mut client, path::ALARM, AlarmRequest::default()).await;
    assert_eq!(again.alarms, alarms.alarms);

    // During the alarm, small writes are refused too. Reads and deletions are not.
    let small = PutRequest { key: "small".into(), ..Default::default() };
    assert_eq!(refused(&mut client, path::PUT, small.clone()).await, no_space);
    assert_eq!(refused(&mut client, path::LEASE_GRANT, LeaseGrantRequest { id: 7, ttl: 600 }).await, no_space);
    let nested = RequestOp { request: Some(request_op::Request::RequestPut(put(0))) };
    let nested = TxnRequest { success: vec![nested], ..Default::default() };
    let nested = RequestOp { request: Some(request_op::Request::RequestTxn(nested)) };
    let nested = TxnRequest { success: vec![nested], ..Default::default() };
    assert_eq!(refused(&mut client, path::TXN, nested).await, no_space, "a nested txn is refused too");
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let deleted: DeleteRangeResponse = call(&mut client, path::DELETE_RANGE, all).await;
    assert_eq!(deleted.deleted, fitted);
    let revision = deleted.header.unwrap().revision;
    let _: CompactionResponse = call(&mut client, path::COMPACT, CompactionRequest { revision, physical: true }).await;
    assert_eq!(refused(&mut client, path::PUT, small.clone()).await, no_space, "the alarm is still active");
    let _: AlarmResponse = call(&mut client, path::ALARM, disarm).await;
    let _: PutResponse = call(&mut client, path::PUT, small).await;
}

/// Streams are aborted after a grace period, which clients see as Unavailable.
#[tokio::test]
async fn shutdown_ends_open_streams() {
    let member = Member::start().await;
    let mut client = member.client().await;
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut watching = client.begin(path::WATCH, &[]);
    watching.send.send_data(Bytes::from(frame(&create.encode_to_vec())), false).unwrap();
    let mut body = watching.body().await;
    assert!(messages::<WatchResponse>(&data(&mut body).await.unwrap())[0].created);
    member.ask_to_stop();
    let cut_off = timeout(Duration::from_secs(20), body.data()).await.expect("the stream ends in time");
    assert!(cut_off.is_none_or(|piece| piece.is_err()), "no more data arrives");
    assert!(member.connect().await.is_err(), "new connections are refused");
}

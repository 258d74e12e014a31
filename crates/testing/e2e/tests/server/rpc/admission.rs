//! Checks that precede a request: API version, quota and shutdown.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::HeaderValue;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use rustix::process::Signal;

use crate::single::Single;
use testkit::http2::{data, frame, grpc_request, messages};
use testkit::{http1, in_time, put_request};

#[tokio::test]
async fn the_api_version_may_be_any_utf8_text() {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    for (version, code) in [(&b"3.7"[..], "0"), (b"", "0"), (b"no version", "0"), (b"\xff\xfe", "3")] {
        let request =
            grpc_request(path::STATUS).header("client-api-version", HeaderValue::from_bytes(version).unwrap());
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
    let member = Single::start_as(testkit::our_program(), &flags).await;
    let mut client = member.grpc().await;
    let put = |number: i64| {
        let key = format!("k{number}").into();
        PutRequest { key, value: vec![b'v'; 10_000].into(), ..Default::default() }
    };
    let no_space = ("8".to_owned(), "etcdserver: mvcc: database space exceeded".to_owned());
    let mut fitted = 0;
    let outcome = loop {
        let outcome = client.ask(path::PUT, put(fitted)).await.grpc();
        if outcome.0 != "0" {
            break outcome;
        }
        fitted += 1;
        assert!(fitted < 100, "200,000 bytes cannot hold {fitted} puts of 10,000");
    };
    assert_eq!(outcome, no_space);
    assert!(fitted > 5, "{fitted} puts fit");
    let alarms: AlarmResponse = client.unary(path::ALARM, AlarmRequest::default()).await;
    let status: StatusResponse = client.unary(path::STATUS, StatusRequest {}).await;
    assert_eq!(alarms.alarms, [AlarmMember { member_id: status.leader, alarm: 1 }]);
    assert_eq!(status.errors, [format!("memberID:{} alarm:NOSPACE", status.leader)]);

    // If no space was freed, the next write raises the alarm again.
    let disarm = AlarmRequest { action: 2, member_id: status.leader, alarm: 1 };
    let _: AlarmResponse = client.unary(path::ALARM, disarm).await;
    let none: AlarmResponse = client.unary(path::ALARM, AlarmRequest::default()).await;
    assert_eq!(none.alarms, []);
    assert_eq!(client.refused(path::PUT, put(0)).await, no_space);
    let again: AlarmResponse = client.unary(path::ALARM, AlarmRequest::default()).await;
    assert_eq!(again.alarms, alarms.alarms);

    // During the alarm, small writes are refused too. Reads and deletions are not.
    let small = put_request("small", "");
    assert_eq!(client.refused(path::PUT, small.clone()).await, no_space);
    assert_eq!(client.refused(path::LEASE_GRANT, LeaseGrantRequest { id: 7, ttl: 600 }).await, no_space);
    let nested = RequestOp { request: Some(request_op::Request::RequestPut(put(0))) };
    let nested = TxnRequest { success: vec![nested], ..Default::default() };
    let nested = RequestOp { request: Some(request_op::Request::RequestTxn(nested)) };
    let nested = TxnRequest { success: vec![nested], ..Default::default() };
    assert_eq!(client.refused(path::TXN, nested).await, no_space, "a nested txn is refused too");
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let deleted: DeleteRangeResponse = client.unary(path::DELETE_RANGE, all).await;
    assert_eq!(deleted.deleted, fitted);
    let revision = deleted.header.unwrap().revision;
    let _: CompactionResponse = client.unary(path::COMPACT, CompactionRequest { revision, physical: true }).await;
    assert_eq!(client.refused(path::PUT, small.clone()).await, no_space, "the alarm is still active");
    let _: AlarmResponse = client.unary(path::ALARM, disarm).await;
    let _: PutResponse = client.unary(path::PUT, small).await;
}

/// Stops a member that has an open watch. Returns the time until the stream ends.
async fn stop_with_an_open_stream() -> Duration {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut watching = client.begin(path::WATCH, &[]);
    watching.send.send_data(Bytes::from(frame(&create.encode_to_vec())), false).unwrap();
    let mut body = watching.body().await;
    assert!(messages::<WatchResponse>(&data(&mut body).await.unwrap())[0].created);
    let stopped = Instant::now();
    member.signal(Signal::TERM);
    let cut_off = in_time("the end of the stream", body.data()).await;
    let took = stopped.elapsed();
    assert!(cut_off.is_none_or(|piece| piece.is_err()), "no more data arrives");
    let refused = http1::connect(member.client_port).await.expect_err("new connections are refused");
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    took
}

/// Streams are aborted after a grace period, which clients see as Unavailable.
#[tokio::test]
async fn shutdown_ends_open_streams() {
    stop_with_an_open_stream().await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn shutdown_ends_open_streams_in_time() {
        testkit::assert_in_time("ending the stream", stop_with_an_open_stream().await, Duration::from_secs(20));
    }
}

//! A member with little memory delays or refuses a flood, names its client, and serves a bystander.

use crate::fair_shares::{all, txn, until_delayed, until_pending};
use crate::proxies::metric;
use futures_util::future::join_all;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use testkit::{Cluster, Member, SlowDisk, http1, http2, put_request};
use tokio::io::AsyncWriteExt;

const LIMIT: &str = "--memory-limit-bytes=134217728";
const PUT_HEAD: &str = "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n";

async fn with_slow_disk(title: &str) -> (Cluster, SlowDisk) {
    let mut cluster = Cluster::plan(title, 1, &[LIMIT]);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.leader().await;
    (cluster, disk)
}

#[tokio::test]
async fn large_puts_above_the_limit_wait_and_none_fails() {
    let (cluster, disk) = with_slow_disk("memory-puts").await;
    let member = &cluster.members[0];
    assert_eq!(metric(member, "/metrics", "quorate_memory_limit_bytes").await, 128 << 20);

    let put = put_request("k", vec![7; 1_000_000]);
    let mut connections = join_all((0..30).map(|_| http2::Client::connect(member.client_port))).await;
    disk.hang(&member.data.join("member/log"));
    let calls: Vec<_> = (0..150).map(|number| connections[number % 30].start(path::PUT, &put)).collect();
    until_delayed(member, "uploads", 100).await;
    disk.release();
    let answers = join_all(calls.into_iter().map(http2::Call::answer)).await;
    let revisions =
        answers.into_iter().map(|answer| answer.message::<PutResponse>().header.expect("a header").revision);
    assert_eq!(revisions.max(), Some(151));
}

#[tokio::test]
async fn a_stream_gets_half_the_memory_of_watchers_and_another_still_gets_some() {
    let cluster = Cluster::start("memory-watchers", 1, &[LIMIT]).await;
    let member = &cluster.members[0];
    let create = WatchCreateRequest { key: vec![7; 1_000_000].into(), ..WatchCreateRequest::default() };
    let create = RequestUnion::CreateRequest(create);
    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 0 });
    // Each request follows the response to the previous one.
    let ask = async |requests: Vec<RequestUnion>| {
        let mut call = http2::Client::connect(member.client_port).await.begin(path::WATCH, &[]);
        let (mut reader, mut refused) = (None, Vec::new());
        for (number, request) in requests.into_iter().enumerate() {
            let request = WatchRequest { request_union: Some(request) }.encode_to_vec();
            call.send.send_data(http2::frame(&request).into(), false).expect("an open stream");
            if reader.is_none() {
                reader = Some(http2::Reader::new(call.body().await));
            }
            let response: WatchResponse = reader.as_mut().expect("a body").next().await.expect("a response");
            refused.extend(response.cancel_reason.contains("too many watchers").then_some(number));
        }
        (refused, call, reader)
    };
    let busy = ask([vec![create.clone(); 8], vec![cancel, create.clone(), create.clone()]].concat()).await;
    assert_eq!(busy.0, [7, 10]);
    until_delayed(member, "watchers", 2).await;
    assert!(ask(vec![create]).await.0.is_empty());
}

#[tokio::test]
async fn large_events_for_unread_streams_displace_no_calls_and_arrive_whole() {
    let cluster = Cluster::start("memory-events", 1, &[LIMIT]).await;
    let port = cluster.members[0].client_port;
    let (mut readers, client) = (Vec::new(), cluster.client());
    // More different events than can be kept, each for two streams.
    let put = |number: usize| PutRequest {
        key: format!("k{}", number % 30).into(),
        value: (0..1_000_000).map(|offset| ((offset + number % 30) % 251) as u8).collect(),
        ..PutRequest::default()
    };
    for number in 0..60 {
        let create = WatchCreateRequest { key: put(number).key, ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut reader =
            http2::Reader::new(http2::Client::connect(port).await.start(path::WATCH, &request).body().await);
        assert!(reader.next::<WatchResponse>().await.expect("a response").created);
        readers.push(reader);
    }
    for number in 0..30 {
        client.put(put(number)).await.expect("a put");
    }
    let small = put_request("small", "");
    assert!(join_all((0..500).map(|_| client.put(small.clone()))).await.iter().all(Result::is_ok));
    let responses = join_all(readers.iter_mut().map(http2::Reader::next::<WatchResponse>)).await;
    for (number, response) in responses.into_iter().enumerate() {
        assert!(response.expect("an event").events[0].kv.as_ref().is_some_and(|kv| kv.value == put(number).value));
    }
}

#[tokio::test]
async fn a_leader_with_less_memory_drops_no_forwarded_write() {
    let mut cluster = Cluster::plan("memory-mixed", 3, &[]);
    cluster.members[0].arguments.push(LIMIT.to_owned());
    let disks: Vec<_> = cluster.members.iter_mut().map(Member::slow_disk).collect();
    cluster.start_all();
    cluster.make_leader(0).await;
    disks.iter().zip(&cluster.members).for_each(|(disk, member)| disk.hang(&member.data.join("member/log")));
    let (follower, value) = (&cluster.members[1], vec![7; 1_000_000].into());
    let (mut connection, put) = (
        http2::Client::connect(follower.client_port).await,
        PutRequest { key: "k".into(), value, ..PutRequest::default() },
    );
    let calls: Vec<_> = (0..24).map(|_| connection.start(path::PUT, &put)).collect();
    until_pending(follower, 24).await;
    disks.iter().for_each(SlowDisk::release);
    for call in calls {
        assert!(call.answer().await.message::<PutResponse>().header.is_some());
    }
}

/// A single member with `keys` values of `value_bytes` below `k`.
async fn with_values(title: &str, keys: usize, value_bytes: usize) -> Cluster {
    let cluster = Cluster::start(title, 1, &[LIMIT]).await;
    let client = cluster.client();
    for number in 0..keys {
        let request = put_request(format!("k{number}"), vec![7; value_bytes]);
        client.put(request).await.expect("a put");
    }
    cluster
}

#[tokio::test]
async fn a_txn_response_above_the_share_does_not_wait_for_a_slow_list() {
    let cluster = with_values("memory-txn", 30, 200_000).await;
    let connect = || http2::Client::connect(cluster.members[0].client_port);
    let mut list = http2::Reader::new(connect().await.start(path::RANGE, &all()).body().await);
    let request = txn([request_op::Request::RequestRange(all())]);
    assert!(connect().await.unary::<TxnResponse>(path::TXN, request).await.encoded_len() > 6_000_000);
    assert_eq!(list.next::<RangeResponse>().await.expect("the list was not cancelled").kvs.len(), 30);
}

fn long_put() -> String {
    format!(r#"{{"key":"aw==","value":"{}"}}"#, "A".repeat(400_000))
}

#[tokio::test]
async fn a_burst_of_long_bodies_at_the_gateway_waits_for_a_slow_disk_and_none_fails() {
    let (cluster, disk) = with_slow_disk("memory-bodies").await;
    let (member, body) = (&cluster.members[0], long_put());
    let with_length = format!("Content-Length: {}\r\n\r\n{body}", body.len());
    let chunked = format!("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
    for rest in [with_length, chunked] {
        disk.hang(&member.data.join("member/log"));
        let puts = join_all((0..30).map(async |_| {
            let connection = http1::connect(member.client_port).await.expect("a connection");
            http1::exchange(connection, format!("{PUT_HEAD}{rest}")).await
        }));
        let (answers, ()) = tokio::join!(puts, async {
            until_delayed(member, "http_uploads", 10).await;
            disk.release();
        });
        answers.iter().for_each(|answer| assert!(answer.starts_with("HTTP/1.1 200"), "{answer}"));
    }
}

#[tokio::test]
async fn bodies_that_never_arrive_delay_no_other() {
    let cluster = Cluster::start("memory-stalled", 1, &[LIMIT]).await;
    let (port, mut stalled) = (cluster.members[0].client_port, Vec::new());
    for _ in 0..100 {
        let mut connection = http1::connect(port).await.expect("a connection");
        let start = format!("{PUT_HEAD}Content-Length: 1400000\r\n\r\n{}", &long_put()[..10_000]);
        connection.write_all(start.as_bytes()).await.expect("an open connection");
        stalled.push(connection);
    }
    assert_eq!(http1::post(port, "/v3/kv/put", long_put()).await.status, 200);
    assert_eq!(cluster.client().activity(Default::default()).await.expect("the activity").delayed, []);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    /// Unread lists are cancelled when they have delayed others for two seconds.
    #[tokio::test]
    async fn lists_of_large_values_wait_for_the_memory_of_a_whole_value() {
        let cluster = with_values("memory-values", 3, 1_400_000).await;
        let member = &cluster.members[0];
        let mut connections = join_all((0..10).map(|_| http2::Client::connect(member.client_port))).await;
        // Ten lists of small values would fit.
        let calls: Vec<_> = connections.iter_mut().map(|connection| connection.start(path::RANGE, &all())).collect();
        until_delayed(member, "responses", 1).await;
        for answer in join_all(calls.into_iter().map(http2::Call::answer)).await {
            assert_eq!(answer.message::<RangeResponse>().kvs.len(), 3);
        }
    }
}

//! A member with little memory delays or refuses a flood, names its client, and serves a bystander.

use crate::fair_shares::{until_delayed, until_pending};
use crate::proxies::metric;
use futures_util::future::join_all;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use testkit::{Cluster, Member, SlowDisk, http2};

const LIMIT: &str = "--memory-limit-bytes=134217728";

#[tokio::test]
async fn large_puts_above_the_limit_wait_and_none_fails() {
    let mut cluster = Cluster::plan("memory-puts", 1, &[LIMIT]);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    assert_eq!(metric(member, "/metrics", "quorate_memory_limit_bytes").await, 128 << 20);

    let put = PutRequest { key: "k".into(), value: vec![7; 1_000_000].into(), ..PutRequest::default() };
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
    let small = PutRequest { key: "small".into(), ..PutRequest::default() };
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

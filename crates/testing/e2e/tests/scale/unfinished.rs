//! Requests that clients begin and never finish, and responses that they never read, on many connections.

use crate::slow;
use proto::etcdserverpb::{PutResponse, RangeRequest};
use proto::methods::path;
use testkit::http2::{Call, Client, frame};
use testkit::{Cluster, http1, in_time, put_request};
use tokio::io::AsyncWriteExt;

/// The member's limit of 512 MiB, with an allowance for the allocator. Without the limit, each test exceeds this.
const PEAK_BYTES_MAX: u64 = 900 << 20;
/// A message that is not sent within this many round trips waits for memory.
const ROUND_TRIPS: usize = 10;

/// The member serves a small request, and has stayed within its memory.
async fn check(cluster: &Cluster) {
    let member = &cluster.members[0];
    let put = put_request("a", "");
    Client::connect(member.client_port).await.unary::<PutResponse>(path::PUT, put).await;
    let peak = member.memory_bytes("VmHWM");
    println!("peak: {} MiB", peak >> 20);
    assert!(peak < PEAK_BYTES_MAX, "{} MiB", peak >> 20);
}

/// Waits until the data of a call is sent or refused, or the member has stopped it through flow control.
async fn sent(client: &mut Client, call: &mut Call) {
    call.send.reserve_capacity(1);
    let stopped = async {
        for _ in 0..ROUND_TRIPS {
            client.call("/unknown/Method", &[], Vec::new()).await;
        }
    };
    tokio::select! {
        _capacity = std::future::poll_fn(|context| call.send.poll_capacity(context)) => {}
        () = stopped => {}
    }
    call.send.reserve_capacity(0);
}

/// Opens `calls` calls on each connection, and sends `bytes` of a longer message on each.
async fn with_calls(title: &str, connections: usize, calls: usize, bytes: usize) {
    let cluster = Cluster::start(title, 1, &[]).await;
    let begun = bytes::Bytes::from(frame(&vec![0; bytes])).slice(..bytes);
    let mut open = Vec::new();
    for _ in 0..connections {
        let mut client = Client::connect(cluster.members[0].client_port).await;
        for _ in 0..calls {
            let mut call = client.begin(path::PUT, &[]);
            call.send.send_data(begun.clone(), false).expect("the call is open");
            if bytes > 100 {
                sent(&mut client, &mut call).await;
            }
            open.push(call);
        }
        // The response follows the calls before it.
        client.call("/unknown/Method", &[], Vec::new()).await;
    }
    check(&cluster).await;
}

#[tokio::test]
async fn unfinished_messages_share_a_limit() {
    with_calls("unfinished-messages", 8, 100, 1_500_000).await;
}

#[tokio::test]
async fn idle_calls_share_a_limit() {
    with_calls("idle-calls", 600, 1_000, 5).await;
}

#[tokio::test]
async fn unfinished_bodies_at_the_gateway_share_a_limit() {
    let cluster = Cluster::start("unfinished-bodies", 1, &[]).await;
    let head = "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8000000\r\n\r\n{\"key\":\"";
    let request = head.to_owned() + &"A".repeat(7_000_000);
    let mut open = Vec::new();
    for _ in 0..200 {
        let mut stream = http1::connect(cluster.members[0].client_port).await.expect("the member is listening");
        let _sent_or_refused = in_time("a request to be sent", stream.write_all(request.as_bytes())).await;
        open.push(stream);
    }
    check(&cluster).await;
}

#[tokio::test]
async fn unfinished_websocket_messages_share_a_limit() {
    let cluster = Cluster::start("unfinished-websockets", 1, &[]).await;
    // A binary frame of 8,000,000 bytes with a mask of zeros.
    let begun = [&[0x82, 0xff][..], &8_000_000u64.to_be_bytes(), &[0; 4], &vec![b' '; 7_000_000]].concat();
    let mut open = Vec::new();
    for _ in 0..200 {
        let mut stream = slow::upgrade(&cluster.members[0], "/v3/watch").await;
        let _sent_or_refused = in_time("a message to be sent", stream.write_all(&begun)).await;
        open.push(stream);
    }
    check(&cluster).await;
}

#[tokio::test]
async fn short_unread_responses_share_a_limit() {
    let cluster = Cluster::start("unread-responses", 1, &[]).await;
    let member = &cluster.members[0];
    let put = put_request("long", vec![0; 3_900]);
    member.client().put(put).await.expect("a put");
    let range = RangeRequest { key: "long".into(), serializable: true, ..RangeRequest::default() };
    let mut open = Vec::new();
    for _ in 0..20 {
        let mut client = slow::connect(member, 0).await;
        let mut calls: Vec<Call> = (0..12_000).map(|_| client.start(path::RANGE, &range)).collect();
        for call in &mut calls {
            open.push(call.body().await);
        }
    }
    check(&cluster).await;
}

//! A busy or paused client of the gRPC proxy, and what another client notices of it.

use super::*;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{self as pb, LeaseKeepAliveRequest, LeaseKeepAliveResponse, RequestOp, TxnRequest};
use proto::{v3electionpb, v3lockpb};
use testkit::http2::{Call, Client as RawClient, Reader, frame};

async fn single(title: &str, program: PathBuf, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan_of(title, vec![program], flags);
    cluster.start_all();
    cluster.leader().await;
    cluster
}

/// A connection on which an unread response blocks no other.
async fn connect(proxy: &Member) -> RawClient {
    let stream = http1::connect(proxy.client_port).await.expect("the proxy listens");
    stream.set_nodelay(true).expect("a TCP socket");
    RawClient::with(
        stream,
        h2::client::Builder::new().initial_connection_window_size(1 << 30).max_local_error_reset_streams(None),
    )
    .await
}

/// Sends a request without reading the response. The stream stays open for further requests.
fn ask(client: &mut RawClient, path: &str, request: &impl Message) -> Call {
    let mut call = client.begin(path, &[]);
    call.send.send_data(frame(&request.encode_to_vec()).into(), false).expect("the connection is open");
    call
}

async fn lease(client: &Client) -> i64 {
    client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id
}

/// Writes values of 1 MB, and returns their range.
async fn megabytes(client: &Client, count: usize) -> RangeRequest {
    for number in 0..count {
        put(client, &format!("v/{number}"), vec![number as u8; 1_000_000]).await;
    }
    RangeRequest { key: "v/".into(), range_end: "v0".into(), ..RangeRequest::default() }
}

async fn cancel_ranges_and_send_long_tokens(program: PathBuf) {
    let cluster = single("proxy-cancel", program, &[]).await;
    let (proxy, direct) = (grpc_proxy(&cluster, &[]).await, cluster.client());
    let (mut bystander, mut busy) = (connect(&proxy).await, connect(&proxy).await);
    let (holder, lock) = (lease(&direct).await, |lease| v3lockpb::LockRequest { name: "lock".into(), lease });
    let _: v3lockpb::LockResponse = bystander.unary(path::LOCK, lock(holder)).await;
    let waiting = ask(&mut bystander, path::LOCK, &lock(lease(&direct).await));
    testkit::keys_below(&direct, "lock/", 2).await;
    put(&direct, "k", vec![0; 100_000]).await;

    let range = RangeRequest { key: "k".into(), ..RangeRequest::default() };
    for _ in 0..10 {
        let mut calls: Vec<Call> = (0..300).map(|_| ask(&mut busy, path::RANGE, &range)).collect();
        drop(calls[20].body().await);
        drop(calls);
        let _: pb::PutResponse =
            bystander.unary(path::PUT, PutRequest { key: "b".into(), ..PutRequest::default() }).await;
    }
    // Huffman coding makes these characters longer.
    for (bytes, code) in [(250_000, "3"), (128 << 10, "0")] {
        let answer = busy.call(path::RANGE, &[("token", &"{".repeat(bytes))], frame(&range.encode_to_vec())).await;
        assert_eq!(answer.grpc().0, code);
    }
    direct.lease_revoke(holder).await.expect("a revocation");
    assert_eq!(waiting.answer().await.grpc(), ("0".into(), String::new()));
}

#[tokio::test]
async fn cancelled_ranges_and_long_tokens_fail_no_other_call() {
    cancel_ranges_and_send_long_tokens(testkit::our_program()).await;
}

async fn exceed_the_limit_on_streams(program: PathBuf) {
    let cluster = single("proxy-streams", program, &["--max-concurrent-streams", "10"]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (client, mut busy) = (proxy.client(), connect(&proxy).await);
    let (mut renewals, mut waiting, mut open) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..12 {
        let lease = lease(&client).await;
        let renewal = LeaseKeepAliveRequest { id: lease };
        let mut call = ask(&mut busy, path::LEASE_KEEP_ALIVE, &renewal);
        renewals.push((Reader::new(call.body().await), call.send, renewal));
        waiting.push(ask(&mut busy, path::LOCK, &v3lockpb::LockRequest { name: "w/lock".into(), lease }));
        let campaign = v3electionpb::CampaignRequest { name: "w/e".into(), lease, value: "v".into() };
        waiting.push(ask(&mut busy, path::ELECTION_CAMPAIGN, &campaign));
        let mut observe = ask(&mut busy, path::ELECTION_OBSERVE, &v3electionpb::LeaderRequest { name: "w/e".into() });
        // Each token has its own stream to the member.
        let (watch, _) = watch(&proxy, &[("token", &number.to_string())], create("k")).await;
        open.push((watch, observe.body().await, observe));
    }
    let queued = RangeRequest { key: "w/".into(), range_end: "w0".into(), ..RangeRequest::default() };
    until("all calls are at the member", async || (client.range(queued.clone()).await.ok()?.count == 24).then_some(()))
        .await;

    let revision = put(&client, "k", "v").await;
    for ((responses, requests, renewal), (watch, ..)) in renewals.iter_mut().zip(&mut open) {
        for _ in 0..2 {
            assert_eq!(responses.next::<LeaseKeepAliveResponse>().await.expect("a renewal").ttl, 600);
            requests.send_data(frame(&renewal.encode_to_vec()).into(), false).expect("the stream is open");
        }
        assert_eq!(revisions_until(watch, revision).await, [revision]);
    }
    assert_eq!(busy.ask(path::SNAPSHOT, pb::SnapshotRequest {}).await.grpc().0, "0");
}

#[tokio::test]
async fn more_calls_are_served_than_a_member_allows_on_a_connection() {
    exceed_the_limit_on_streams(testkit::our_program()).await;
}

/// Waits until the member has begun this many calls of the service KV.
async fn started(member: &Member, method: &str, count: i64) {
    let name = format!(
        r#"grpc_server_started_total{{grpc_method="{method}",grpc_service="etcdserverpb.KV",grpc_type="unary"}}"#
    );
    until("the calls are at the member", async || (metric(member, "/metrics", &name).await >= count).then_some(()))
        .await;
}

async fn leave_ranges_unread(program: PathBuf, flags: &[&str], count: usize) {
    let cluster = single("proxy-unread", program, &[]).await;
    let proxy = grpc_proxy(&cluster, flags).await;
    let (client, mut paused) = (proxy.client(), connect(&proxy).await);
    let (range, before) = (megabytes(&client, count).await, proxy.memory_bytes("VmRSS"));
    let _calls: Vec<Call> = (0..40).map(|_| ask(&mut paused, path::RANGE, &range)).collect();
    started(&cluster.members[0], "Range", 40).await;

    let kvs = client.range(range).await.expect("a range").kvs;
    assert_eq!(kvs.len(), count);
    assert!(kvs.iter().all(|kv| kv.key == format!("v/{}", kv.value[999_999])));
    let grown = proxy.memory_bytes("VmHWM") - before;
    assert!(grown < 128 << 20, "{grown} bytes");
}

#[tokio::test]
async fn unread_ranges_take_bounded_memory_and_block_no_other() {
    leave_ranges_unread(testkit::our_program(), &[], 30).await;
    leave_ranges_unread(testkit::our_program(), &["--namespace", "n/"], 8).await;
}

#[tokio::test]
async fn responses_above_the_budget_are_delayed_and_no_write_is_repeated() {
    let cluster = Cluster::start("proxy-budget", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (client, mut paused) = (proxy.client(), connect(&proxy).await);
    let range = megabytes(&client, 2).await;
    let mut unread = Vec::new();
    // 33 responses fill the buffers.
    for _ in 0..33 {
        let mut call = ask(&mut paused, path::RANGE, &range);
        unread.push((call.body().await, call));
    }
    let write = Request::RequestPut(PutRequest { key: "k".into(), ..PutRequest::default() });
    let success = [write, Request::RequestRange(range.clone())].map(|request| RequestOp { request: Some(request) });
    let txn = TxnRequest { success: success.into(), ..TxnRequest::default() };
    let before = proxy.memory_bytes("RssAnon");
    for _ in 0..12 {
        let mut call = ask(&mut connect(&proxy).await, path::TXN, &txn);
        unread.push((call.body().await, call));
    }
    let grown = proxy.memory_bytes("RssAnon").saturating_sub(before);
    assert!(grown < 16 << 20, "{grown} bytes for 24 MB of unread responses");

    let both = async |_| tokio::try_join!(client.range(range.clone()), client.txn(txn.clone())).expect("responses");
    for (range, txn) in futures_util::future::join_all((0..4).map(both)).await {
        assert!(range.kvs.len() == 2 && txn.encoded_len() > range.encoded_len());
    }
    assert_eq!(client.range(serializable("k")).await.expect("a range").kvs[0].version, 16);
}

mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn cancelled_ranges_and_long_tokens_fail_no_other_call() {
        cancel_ranges_and_send_long_tokens(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn more_calls_are_served_than_a_member_allows_on_a_connection() {
        exceed_the_limit_on_streams(testkit::etcd_3_7("etcd")).await;
    }

    /// etcd itself holds each response whole, so they are shorter.
    #[tokio::test]
    async fn unread_ranges_take_bounded_memory_and_block_no_other() {
        leave_ranges_unread(testkit::etcd_3_7("etcd"), &[], 5).await;
    }
}

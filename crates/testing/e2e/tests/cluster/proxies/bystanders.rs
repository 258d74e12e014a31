//! A busy or paused client of the gRPC proxy, and what another client notices of it.

use super::*;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{self as pb, LeaseKeepAliveRequest, LeaseKeepAliveResponse, RequestOp, TxnRequest};
use proto::{v3electionpb, v3lockpb};
use testkit::http2::{Call, Client as RawClient, Reader, frame};
use testkit::{get_request, put, put_request};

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

    let range = get_request("k");
    for _ in 0..10 {
        let mut calls: Vec<Call> = (0..300).map(|_| ask(&mut busy, path::RANGE, &range)).collect();
        drop(calls[20].body().await);
        drop(calls);
        let _: pb::PutResponse = bystander.unary(path::PUT, put_request("b", "")).await;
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

/// A txn that writes the key `k`, and returns a range.
fn put_and(range: &RangeRequest) -> TxnRequest {
    let write = Request::RequestPut(put_request("k", ""));
    let success = [write, Request::RequestRange(range.clone())].map(|request| RequestOp { request: Some(request) });
    TxnRequest { success: success.into(), ..TxnRequest::default() }
}

#[tokio::test]
async fn responses_above_the_budget_are_delayed_and_no_write_is_repeated() {
    let cluster = Cluster::start("proxy-budget", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let client = proxy.client();
    let range = megabytes(&client, 2).await;
    let (txn, mut unread) = (put_and(&range), Vec::new());
    // 16 responses fill the quota of a connection, and two quotas fill the buffers.
    for _ in 0..2 {
        let mut paused = connect(&proxy).await;
        for _ in 0..16 {
            let mut call = ask(&mut paused, path::TXN, &txn);
            unread.push((call.body().await, call));
        }
    }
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
    assert_eq!(client.range(serializable("k")).await.expect("a range").kvs[0].version, 48);
}

#[tokio::test]
async fn a_held_back_write_in_a_namespace_waits_for_no_read() {
    let cluster = Cluster::start("proxy-held", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &["--namespace", "n/"]).await;
    let (client, mut busy) = (proxy.client(), connect(&proxy).await);
    // A quota is enough for one of these responses.
    let range = megabytes(&client, 17).await;
    let mut read = ask(&mut busy, path::RANGE, &range);
    let _unread = read.body().await;
    let mut first = ask(&mut busy, path::TXN, &put_and(&range));
    let unread = first.body().await;
    let second = busy.start(path::TXN, &put_and(&range));
    let written = get_request("k");
    let version = async || client.range(written.clone()).await.expect("a range").kvs[0].version;
    until("both writes are applied", async || (version().await == 2).then_some(())).await;

    drop((first, unread));
    assert!(second.answer().await.message::<pb::TxnResponse>().encoded_len() > 17_000_000);
    assert_eq!(version().await, 2);
}

#[tokio::test]
async fn an_interrupted_download_invites_the_repetition_of_a_read_only() {
    let mut cluster = Cluster::start("proxy-interrupted", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (range, mut paused) = (megabytes(&cluster.client(), 34).await, connect(&proxy).await);
    let (mut read, mut write) = (paused.start(path::RANGE, &range), paused.start(path::TXN, &put_and(&range)));
    let mut bodies = [(read.body().await, h2::Reason::REFUSED_STREAM), (write.body().await, h2::Reason::CANCEL)];
    for (body, _) in &mut bodies {
        testkit::http2::data(body).await;
    }
    cluster.members[0].crash();
    for (mut body, reason) in bodies {
        let error = loop {
            match in_time("a piece", body.data()).await.expect("the response is incomplete") {
                Ok(piece) => body.flow_control().release_capacity(piece.len()).expect("the bytes were received"),
                Err(error) => break error,
            }
        };
        assert_eq!(error.reason(), Some(reason));
    }
}

/// Takes a lock, and starts calls that wait for it. Returns them when `arriving` of them are at the member.
async fn wait_for_lock(direct: &Client, busy: &mut RawClient, count: usize, arriving: i64) -> Vec<Call> {
    put(direct, "l/holder", "").await;
    let leases = futures_util::future::join_all((0..count).map(|_| lease(direct))).await;
    let lock = |lease| busy.start(path::LOCK, &v3lockpb::LockRequest { name: "l".into(), lease });
    let calls = leases.into_iter().map(lock).collect();
    let queued = RangeRequest { key: "l/".into(), range_end: "l0".into(), ..RangeRequest::default() };
    until("the calls wait", async || (direct.range(queued.clone()).await.ok()?.count > arriving).then_some(())).await;
    calls
}

#[tokio::test]
async fn a_lease_is_renewed_while_locks_hold_all_streams_of_its_client() {
    let cluster = single("proxy-renewal", testkit::our_program(), &["--max-concurrent-streams", "1"]).await;
    let (proxy, direct) = (grpc_proxy(&cluster, &[]).await, cluster.client());
    let mut busy = connect(&proxy).await;
    // 16 calls are shared. The client has 64 connections, or 32 with a limit of 1,024 open files.
    let _waiting = wait_for_lock(&direct, &mut busy, 90, 48).await;
    let renewal = LeaseKeepAliveRequest { id: lease(&direct).await };
    assert_eq!(busy.unary::<LeaseKeepAliveResponse>(path::LEASE_KEEP_ALIVE, renewal).await.ttl, 600);
}

#[tokio::test]
async fn locks_block_no_other_call_if_a_balancer_accepts_one_connection() {
    let cluster = single("proxy-dial", testkit::our_program(), &["--max-concurrent-streams", "10"]).await;
    let balancer = testkit::relay::Relay::start(0, cluster.members[0].client_port, async |connection| {
        if connection.number == 0 { connection.forward().await } else { Ok(()) }
    });
    let proxy = proxy_for(&cluster, balancer.await.address.to_string()).await;
    let _waiting = wait_for_lock(&cluster.client(), &mut connect(&proxy).await, 12, 7).await;

    put(&proxy.client(), "k", "v").await;
    proxy.logged("cannot reach a member").await;
    let health = async || http1::get(proxy.client_port, "/health").await.text().contains("true").then_some(());
    until("the proxy is healthy", health).await;
}

#[cfg(feature = "all")]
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

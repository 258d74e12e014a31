//! A busy or paused client is delayed, and a bystander is not.

use crate::proxies::metric;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::*;
use proto::methods::path;
use proto::quoratepb::ActivityRequest;
use proto::v3electionpb::CampaignRequest;
use testkit::http2::{self, Call};
use testkit::{Cluster, Member, SlowDisk, command, get_request, ours, put_request, until};

/// The number of costly txns in a flood.
const TXNS: u32 = 20;
const LARGE_TXNS: [&str; 2] = ["--max-txn-ops=10000", "--max-request-bytes=4000000"];

/// A single member with `keys` keys below `k`.
async fn start(title: &str, keys: usize, value_bytes: usize) -> (Cluster, SlowDisk) {
    fill(Cluster::plan(title, 1, &LARGE_TXNS), keys, value_bytes).await
}

/// Starts a cluster, and puts those keys. The disk is that of the first member.
async fn fill(mut cluster: Cluster, keys: usize, value_bytes: usize) -> (Cluster, SlowDisk) {
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.leader().await;
    let put = |number| put_request(format!("k{number}"), vec![7; value_bytes]);
    let mut connection = http2::Client::connect(cluster.members[0].client_port).await;
    connection.unary::<TxnResponse>(path::TXN, txn((0..keys).map(put).map(Request::RequestPut))).await;
    (cluster, disk)
}

pub fn all() -> RangeRequest {
    RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() }
}

pub fn txn(operations: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = operations.into_iter().map(|request| RequestOp { request: Some(request) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

/// Waits until at least `count` requests are reported as waiting for `resource`.
pub async fn until_delayed(member: &Member, resource: &str, count: u32) {
    until("requests are delayed", async || {
        let mut delayed = member.client().activity(ActivityRequest::default()).await.ok()?.delayed.into_iter();
        delayed.find(|it| it.client == "127.0.0.1" && it.resource == resource && it.requests >= count)
    })
    .await;
}

pub async fn until_pending(member: &Member, count: u32) {
    let pending = async || metric(member, "/metrics", "etcd_server_proposals_pending").await;
    until("the proposals are pending", async || (pending().await == i64::from(count)).then_some(())).await;
}

/// Blocks the disk, and sends txns that put the key `busy` and search for the oldest key. Each exceeds the largest window.
async fn flood(member: &Member, disk: &SlowDisk) -> (http2::Client, Vec<Call>) {
    let (sort_target, sort_order) = (SortTarget::Create.into(), SortOrder::Ascend.into());
    let oldest = Request::RequestRange(RangeRequest { sort_target, sort_order, limit: 1, ..all() });
    let costly = txn([Request::RequestPut(put_request("busy", ""))].into_iter().chain(vec![oldest; 30]));
    disk.hang(&member.data.join("member/log"));
    let mut connection = http2::Client::connect(member.client_port).await;
    let calls = (0..TXNS).map(|_| connection.start(path::TXN, &costly)).collect();
    until_pending(member, TXNS).await;
    (connection, calls)
}

#[tokio::test]
async fn a_paused_client_loses_responses_only_if_the_reserve_is_not_enough() {
    let (cluster, _) = start("fair-paused", 8, 200_000).await;
    let (member, bystander) = (&cluster.members[0], cluster.client());
    let mut paused = http2::Client::connect(member.client_port).await;
    let _lists: Vec<_> = (0..300).map(|_| paused.start(path::RANGE, &all())).collect();
    until_delayed(member, "responses", 44).await;

    assert_eq!(bystander.range(all()).await.expect("a list").kvs.len(), 8);
    let one = get_request("k0");
    bystander.txn(txn([Request::RequestPut(put_request("a", "")), Request::RequestRange(one)])).await.expect("a txn");
    let series = r#"quorate_delayed_requests_total{client="127.0.0.1",resource="responses"}"#;
    assert_eq!(metric(member, "/metrics", series).await, 44, "the bystander has not waited");
    let top = command::succeed(command::new(ours("etcdctl")).args(["--endpoints", &member.endpoint(), "top"]), &[]);
    let has_row = |line: &str| line.trim_start().starts_with("44 ") && line.contains("responses");
    assert!(top.lines().any(has_row), "{top}");

    let large = bystander.txn(txn(vec![Request::RequestRange(all()); 2])).await;
    assert_eq!(large.expect("a txn that is too large for the reserve").responses.len(), 2);
}

#[tokio::test]
async fn a_put_and_maintenance_pass_a_flood_of_costly_txns() {
    let (cluster, disk) = start("fair-costly", 4_000, 0).await;
    let member = &cluster.members[0];
    let (mut busy, txns) = flood(member, &disk).await;
    let mut bystander = http2::Client::connect(member.client_port).await;
    let put = bystander.start(path::PUT, &put_request("quiet", ""));
    let compaction = busy.start(path::COMPACT, &CompactionRequest { revision: 2, physical: false });
    until_pending(member, TXNS + 2).await;
    disk.release();

    let put = put.answer().await.message::<PutResponse>().header;
    for header in [put, compaction.answer().await.message::<CompactionResponse>().header] {
        assert!(header.expect("a header").revision <= 4, "only the first txn is ahead: {header:?}");
    }
    for txn in txns {
        assert!(txn.answer().await.message::<TxnResponse>().succeeded);
    }
}

#[tokio::test]
async fn a_cancelled_write_is_dropped_or_applied_without_its_ranges() {
    let (cluster, disk) = start("fair-cancelled", 4_000, 0).await;
    let member = &cluster.members[0];
    let ranges = async || metric(member, "/metrics", "etcd_mvcc_range_total").await;
    let before = ranges().await;
    let (mut busy, txns) = flood(member, &disk).await;
    let campaign = CampaignRequest { name: "election".into(), lease: 0, value: vec![7; 200_000].into() };
    let campaign = busy.start(path::ELECTION_CAMPAIGN, &campaign);
    until_delayed(member, "writes", TXNS).await;
    drop((busy, txns, campaign));
    until_pending(member, 0).await;
    disk.release();

    let previous =
        cluster.client().put(PutRequest { prev_kv: true, ..put_request("busy", "") }).await.expect("a put").prev_kv;
    assert_eq!(previous.expect("the first txn was proposed").version, 1);
    assert_eq!(ranges().await, before);
}

#[tokio::test]
async fn the_ninth_snapshot_of_a_connection_waits_and_that_of_another_does_not() {
    let (cluster, _) = start("fair-snapshots", 3, 1_300_000).await;
    let member = &cluster.members[0];
    let mut paused = http2::Client::connect(member.client_port).await;
    let mut unread: Vec<_> = (0..9).map(|_| paused.start(path::SNAPSHOT, &())).collect();
    until_delayed(member, "snapshots", 1).await;
    assert_eq!(http2::Client::connect(member.client_port).await.ask(path::SNAPSHOT, ()).await.grpc().0, "0");
    let ninth = unread.pop().expect("there are nine");
    drop(unread);
    assert_eq!(ninth.answer().await.grpc().0, "0");
}

#[tokio::test]
async fn a_delayed_write_is_not_proposed_during_an_alarm() {
    let (cluster, disk) = start("fair-alarm", 4_000, 0).await;
    let member = &cluster.members[0];
    let index = async || member.status().await.expect("a status").raft_index;
    let before = index().await;
    let (mut busy, mut txns) = flood(member, &disk).await;
    let _alarm = busy.start(path::ALARM, &AlarmRequest { action: 1, member_id: 1, alarm: 1 });
    until_pending(member, TXNS + 1).await;
    disk.release();
    while let Some(txn) = txns.pop() {
        txn.answer().await;
    }
    // The second txn may be proposed before the alarm is applied. The cluster's version may still have been missing.
    assert!(index().await - before <= 4);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn a_member_removes_itself_only_after_its_delayed_writes() {
        let flags = [&LARGE_TXNS[..], &["--strict-reconfig-check=false", "--election-timeout=5000"]].concat();
        let (cluster, disk) = fill(Cluster::plan("fair-leaving", 2, &flags), 4_000, 0).await;
        let (member, id) = (&cluster.members[0], cluster.id(0).await);
        let (_busy, txns) = flood(member, &disk).await;
        let client = member.client().with_timeout(None);
        let mut removal = tokio::spawn(async move { client.member_remove(id).await });
        // The writes outlast the half second in which clients are sent away.
        assert!(tokio::time::timeout(Duration::from_secs(1), &mut removal).await.is_err());
        disk.release();
        for call in txns {
            assert!(call.answer().await.message::<TxnResponse>().succeeded);
        }
        removal.await.expect("the task ends").expect("the removal");
    }
}

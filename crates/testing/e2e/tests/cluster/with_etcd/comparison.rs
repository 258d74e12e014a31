//! Keys that differ between Quorate and etcd raise the alarm CORRUPT, whatever the cause. Equal keys never do.

use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest,
    RangeRequest, RequestOp, TxnRequest,
};
use quorate_client::Client;
use std::path::PathBuf;
use testkit::{Cluster, Member, etcd_3_5, etcd_3_7, our_program, put_request, until};

const EQUAL: &str = "the keys of a peer equal";

/// Starts three members. The last one leads, and the first has found that its peers agree.
pub async fn started(title: &str, programs: Vec<PathBuf>) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, &["--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.make_leader(2).await;
    cluster.members[0].log.lines(EQUAL, 2).await;
    cluster
}

/// Waits for an alarm, which must be CORRUPT for this member alone.
pub async fn await_alarm(client: &Client, member_id: u64) {
    let raised = async || Some(client.alarm_list().await.ok()?.alarms).filter(|alarms| !alarms.is_empty());
    let alarms = until("an alarm is raised", raised).await;
    assert_eq!(alarms, [AlarmMember { member_id, alarm: AlarmType::Corrupt.into() }]);
}

fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

/// How often a member of etcd has computed a hash since its start.
async fn hashes(member: &Member) -> u32 {
    let metrics = member.client().metrics().await.expect("metrics");
    let count = metrics.lines().find_map(|line| line.strip_prefix("etcd_mvcc_hash_rev_duration_seconds_count "));
    count.and_then(|count| count.parse().ok()).expect("a count")
}

/// The members of etcd drop a range whose result they do not need, so they miss that it fails.
#[tokio::test]
async fn a_txn_that_only_etcd_applies_stops_the_member_of_quorate() {
    let cluster = started("differs-txn", vec![our_program(), etcd_3_5("etcd"), etcd_3_5("etcd")]).await;
    let client = cluster.client_of(&[0]);
    let id = cluster.id(0).await;

    let future = RangeRequest { key: "k".into(), revision: 1000, ..RangeRequest::default() };
    let refused =
        client.txn(txn([Request::RequestRange(future), Request::RequestPut(put_request("k", "value"))])).await;
    assert!(refused.expect_err("the revision is missing").to_string().contains("future revision"));

    await_alarm(&client, id).await;
    let read = client.kv().get("k").await.expect_err("the member serves no keys");
    assert!(read.to_string().contains("corrupt cluster"), "{read}");

    let disarm =
        AlarmRequest { action: AlarmAction::Deactivate.into(), member_id: id, alarm: AlarmType::Corrupt.into() };
    client.alarm(disarm).await.expect("the alarm is disarmed");
    await_alarm(&client, id).await;
}

/// etcd 3.5.1 forgets a lease with a negative id when it starts. Its keys differ only after the revocation, which is an
/// ordinary entry for Quorate.
#[tokio::test]
async fn a_leader_of_etcd_that_differs_without_a_sign_is_found() {
    let mut cluster = started("differs-lease", vec![our_program(), our_program(), etcd_3_5("etcd")]).await;
    let client = cluster.client_of(&[0]);
    let id = cluster.id(2).await;
    client.lease_grant(LeaseGrantRequest { id: -7, ttl: 3600 }).await.expect("a lease");
    cluster.members[2].client().kv().get("k").await.expect("etcd has applied the grant");

    cluster.members[2].terminate().await;
    cluster.members[2].start();
    cluster.make_leader(2).await;
    until("both members have compared the restarted one", async || {
        (hashes(&cluster.members[2]).await >= 2).then_some(())
    })
    .await;

    client.put(PutRequest { lease: -7, ..put_request("k", "value") }).await.expect("a put with the lease");
    await_alarm(&client, id).await;
}

/// The states in which releases hash differently, between compactions and refused txns that cause comparisons.
async fn staying_equal(etcd: PathBuf) {
    let mut cluster = started("equal-keys", vec![our_program(), etcd.clone(), etcd]).await;
    let client = cluster.client_of(&[0]);
    let everything = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), ..DeleteRangeRequest::default() };
    let compact = async || {
        let revision = client.status().await.expect("a status").header.expect("a header").revision;
        client.compact(CompactionRequest { revision, physical: false }).await.expect("a compaction");
    };

    for step in 0..4 {
        client.put(put_request("k", "value")).await.expect("a put");
        compact().await;
        client.put(put_request("other", "value")).await.expect("a put");
        let mut requests = vec![Request::RequestDeleteRange(everything.clone())];
        requests.extend((step % 2 == 0).then(|| Request::RequestPut(put_request("k", "value"))));
        client.txn(txn(requests)).await.expect("a txn");
        if step >= 2 {
            compact().await;
        }

        // An alarm would follow the second comparison of this state.
        for _ in 0..2 {
            let before = hashes(&cluster.members[2]).await;
            client
                .txn(txn([Request::RequestPut(PutRequest { lease: 404, ..put_request("k", "value") })]))
                .await
                .expect_err("the lease is missing");
            until("the leader is compared", async || (hashes(&cluster.members[2]).await > before).then_some(())).await;
        }
    }

    client.put(put_request("k", "value")).await.expect("no alarm is active");
    assert!(!cluster.members[0].terminate().await.log.contains("the keys of a peer differ"));
}

#[tokio::test]
async fn equal_keys_raise_no_alarm_beside_3_5() {
    staying_equal(etcd_3_5("etcd")).await;
}

#[tokio::test]
async fn equal_keys_raise_no_alarm_beside_3_7() {
    staying_equal(etcd_3_7("etcd")).await;
}

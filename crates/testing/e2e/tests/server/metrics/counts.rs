//! A small load produces the same metric values as in etcd.

use super::page::Page;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest,
};
use quorate_client::Client;
use std::path::PathBuf;
use testkit::{Cluster, until};

/// The values observed in etcd 3.7 after [`load`].
const OBSERVED: &str = include_str!("counts.txt");

async fn load(client: &Client) {
    let put = |key: &str, value: &str, lease| PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        lease,
        ..PutRequest::default()
    };
    let range = |key: &str| RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    let create = WatchCreateRequest { key: "k".into(), range_end: "l".into(), ..WatchCreateRequest::default() };
    let mut watch = client.watch_stream(create).await.expect("a watch");
    assert!(watch.recv().await.expect("the watch succeeds").expect("a response").created);
    // Each event is read before the next write, so that no response has two.
    let mut receive_event = async || {
        assert_eq!(watch.recv().await.expect("the watch succeeds").expect("a response").events.len(), 1);
    };
    for number in 0..10 {
        client.put(put(&format!("k{number}"), "value", 0)).await.expect("a put");
        receive_event().await;
    }
    for number in 0..3 {
        let key = format!("k{number}").into();
        client.delete(DeleteRangeRequest { key, ..DeleteRangeRequest::default() }).await.expect("a deletion");
        receive_event().await;
    }
    client.range(range("k5")).await.expect("a range");
    client.range(RangeRequest { serializable: true, ..range("k6") }).await.expect("a range");
    let compare = Compare {
        key: "k4".into(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Version.into(),
        target_union: Some(TargetUnion::Version(1)),
        ..Compare::default()
    };
    let of = |request| RequestOp { request: Some(request) };
    let writes = vec![of(Request::RequestPut(put("k4", "again", 0))), of(Request::RequestRange(range("k4")))];
    let reads = vec![of(Request::RequestRange(range("k4"))), of(Request::RequestRange(range("k5")))];
    for success in [writes, reads.clone()] {
        let txn = TxnRequest { compare: vec![compare.clone()], success, failure: reads.clone() };
        client.txn(txn).await.expect("a txn");
    }
    let granted = client.lease_grant(LeaseGrantRequest { id: 7, ttl: 100 }).await.expect("a lease");
    client.put(put("leased", "x", granted.id)).await.expect("a put");
    client.lease_keep_alive_once(granted.id).await.expect("a renewal");
    client.lease_revoke(granted.id).await.expect("it is revoked");
    let refused = client.put(put("none", "x", 8)).await.expect_err("there is no such lease");
    assert!(refused.has_message("etcdserver: requested lease not found"), "{refused}");
    client.compact(CompactionRequest { revision: 8, physical: true }).await.expect("a compaction");
    client.hash_kv(0).await.expect("a hash");
}

/// Runs the load against this program and compares its metrics.
async fn expect_etcds_values(title: &str, program: PathBuf) {
    let mut cluster = Cluster::plan_of(title, vec![program], &[]);
    cluster.start_all();
    cluster.leader().await;
    load(&cluster.members[0].client()).await;
    let observed: Vec<&str> = OBSERVED.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(!observed.is_empty());
    let mut last = Vec::new();
    // Some metrics are updated with a delay.
    until("the values match etcd's", async || {
        let page = Page::of(&cluster.members[0]).await?;
        let shown = |row: &str| page.value(row).map_or(format!("no {row}"), |value| format!("{row} {value}"));
        let rows = observed.iter().map(|line| (*line, shown(line.rsplit_once(' ').map_or("", |(row, _)| row))));
        let different: Vec<_> = rows.filter(|(observed, shown)| observed != shown).collect();
        if different != last {
            println!("expected and actual: {different:#?}");
        }
        last = different;
        last.is_empty().then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_small_load_produces_etcds_values() {
    expect_etcds_values("metrics-counts", testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_has_the_recorded_values() {
        expect_etcds_values("metrics-counts-real", testkit::etcd_3_7("etcd")).await;
    }
}

//! More requests than a member can serve at once.

use crate::memory::{self, MIB};
use crate::slow;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest};
use proto::methods::path;
use std::collections::BTreeMap;
use testkit::{Cluster, put_request};

const PUTS: usize = 80;
const VALUE_BYTES: usize = 1_400_000;
/// The memory limit: one copy of the queued writes, plus buffers for reassembling them.
const MEMORY_BYTES: u64 = 112 * MIB + 80 * MIB;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_wait_for_their_turn_time_out_without_a_leader() {
    let mut cluster = Cluster::start("scale-pressure", 3, &[]).await;
    cluster.members[1].crash();
    cluster.members[2].crash();
    let member = &cluster.members[0];
    testkit::until("there is no leader", async || (member.status().await?.leader == 0).then_some(())).await;
    memory::reset_peak(member);
    let before = memory::resident(member);
    let mut connection = slow::connect(member, 65_535).await;
    let calls: Vec<_> = (0..PUTS)
        .map(|number| {
            let value = vec![b'v'; VALUE_BYTES].into();
            let put = PutRequest { key: format!("pressed/{number}").into(), value, ..PutRequest::default() };
            connection.start("/etcdserverpb.KV/Put", &put)
        })
        .collect();
    let mut outcomes: BTreeMap<(String, String), usize> = BTreeMap::new();
    for call in calls {
        *outcomes.entry(call.answer().await.grpc()).or_default() += 1;
    }
    assert_eq!(outcomes, [(("14".to_owned(), "etcdserver: request timed out".to_owned()), PUTS)].into());
    let more = memory::peak(member).saturating_sub(before);
    println!("{PUTS} writes that wait: {} MiB more", more / MIB);
    assert!(more <= MEMORY_BYTES, "it took {} MiB", more / MIB);

    // The member recovers when the others return.
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    client.put(put_request("after", "")).await.expect("a put");
    let range = RangeRequest {
        key: "pressed/".into(),
        range_end: quorate_client::range::prefix_end(b"pressed/"),
        count_only: true,
        ..RangeRequest::default()
    };
    assert_eq!(client.range(range).await.expect("a count").count, 0, "dropped writes are not applied");
    cluster.wait_until_consistent().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_at_all_members_is_delayed_and_not_refused() {
    let cluster = Cluster::start("scale-flood", 3, &[]).await;
    let (mut connections, mut calls) = (Vec::new(), Vec::new());
    for member in &cluster.members {
        let mut connection = slow::connect(member, 65_535).await;
        let put = put_request("key", "");
        calls.extend((0..20_000).map(|_| connection.start(path::PUT, &put)));
        connections.push(connection);
    }
    for call in calls {
        assert_eq!(call.answer().await.grpc(), ("0".to_owned(), String::new()));
    }
    cluster.wait_until_consistent().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_read_only_txns_stay_within_the_budget() {
    let cluster = memory::start_single("scale-cancelled").await;
    let (member, client) = (&cluster.members[0], cluster.client());
    for number in 0..40 {
        let put = put_request(format!("k{number}"), vec![7; 1 << 20]);
        client.put(put).await.expect("a put");
    }
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), serializable: true, ..RangeRequest::default() };
    let txn =
        TxnRequest { success: vec![RequestOp { request: Some(Request::RequestRange(all)) }], ..Default::default() };
    memory::reset_peak(member);
    let before = memory::resident(member);
    let mut connection = slow::connect(member, 65_535).await;
    for _ in 0..200 {
        let _cancelled = connection.start(path::TXN, &txn);
        // Calls start in order, so the txn has started when this one is answered.
        connection.ask(path::STATUS, ()).await;
    }
    assert_eq!(connection.ask(path::TXN, txn).await.grpc().0, "0");
    memory::check("200 cancelled txns", memory::peak(member).saturating_sub(before), 160 * MIB);
}

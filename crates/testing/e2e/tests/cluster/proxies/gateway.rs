//! `etcd gateway`

use super::*;
use std::collections::BTreeSet;

/// The ids of the members that six new connections reach.
async fn reached(gateway: &Member) -> BTreeSet<u64> {
    let mut ids = BTreeSet::new();
    for _ in 0..6 {
        let status =
            grpc::unary::<_, proto::etcdserverpb::StatusResponse>(&grpc::channel(gateway), path::STATUS, ()).await;
        ids.insert(status.expect("every connection is served").header.expect("a header").member_id);
    }
    ids
}

#[tokio::test]
async fn endpoints_that_are_down_are_skipped_and_tried_again() {
    let mut cluster = Cluster::start("gateway-retry", 3, &[]).await;
    let gateway = launch(plan("gateway", testkit::our_program(), &cluster, 0), &["--retry-delay=50ms"]).await;
    let all = reached(&gateway).await;
    assert_eq!(all.len(), 3);
    gateway.logged("ready to proxy client requests").await;

    let follower = cluster.others(cluster.leader().await)[0];
    let id = cluster.id(follower).await;
    cluster.members[follower].crash();
    assert_eq!(reached(&gateway).await, &all - &BTreeSet::from([id]));
    gateway.logged("deactivated endpoint").await;
    cluster.members[follower].start();
    until("it is used again", async || (reached(&gateway).await == all).then_some(())).await;
}

#[tokio::test]
async fn a_cluster_that_was_down_is_reached_before_the_retry_delay() {
    let mut cluster = Cluster::plan("gateway-down", 1, &[]);
    let gateway = launch(plan("gateway", testkit::our_program(), &cluster, 0), &["--retry-delay=1h"]).await;
    assert!(http1::try_get(gateway.client_port, "/health").await.is_err());
    cluster.start_all();
    cluster.leader().await;
    assert_eq!(http1::get(gateway.client_port, "/health").await.status, 200);
}

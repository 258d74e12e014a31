//! A member of a cluster that has never had a majority does not serve yet. Connections wait until it does.

use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::methods::path;
use std::time::Duration;
use testkit::{Cluster, grpc};

#[tokio::test]
async fn calls_wait_for_the_first_quorum() {
    let mut cluster = Cluster::plan("not-ready", 3, &[]);
    cluster.members[0].start();
    testkit::until("the member has bound its port", async || {
        testkit::http1::connect(cluster.members[0].client_port).await.ok()
    })
    .await;
    let channel = grpc::channel(&cluster.members[0]);
    let mut waiting = tokio::spawn(async move {
        let get = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
        grpc::unary::<_, RangeResponse>(&channel, path::RANGE, get).await
    });
    let early = tokio::time::timeout(Duration::from_millis(500), &mut waiting).await;
    assert!(early.is_err(), "answered without a cluster: {early:?}");

    cluster.start_all();
    cluster.leader().await;
    let answer = testkit::in_time("a response", waiting).await.expect("no panic");
    assert_eq!(answer.expect("the cluster has a quorum").count, 0);
}

/// The leader waits for the third member before it sets the cluster version.
#[tokio::test]
async fn a_majority_serves_as_soon_as_it_reports_that() {
    let mut cluster = Cluster::plan("ready-majority", 3, &crate::SHORT);
    cluster.members[..2].iter_mut().for_each(testkit::Member::start);
    let member = &cluster.members[0];
    member.logged("ready to serve client requests").await;
    // Without the other member, nothing that the member might still wait for can happen.
    cluster.members[1].crash();
    let member = &cluster.members[0];
    let get = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    grpc::unary::<_, RangeResponse>(&grpc::channel(member), path::RANGE, get).await.expect("it is served");
}

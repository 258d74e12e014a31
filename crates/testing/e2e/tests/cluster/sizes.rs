//! Cluster sizes other than three.

use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS};

/// An even size is allowed, but tolerates no more failures than one member fewer.
#[tokio::test]
async fn an_even_number_of_members_logs_a_warning() {
    let cluster = Cluster::start("even", 2, &[]).await;
    let load = Load::start(&cluster, "load", 2, &[0, 1]);
    load.wait_for_writes(20).await;
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    for member in &cluster.members {
        let warning = member.logged("even number of members").await;
        for fragment in
            ["\"level\":\"warn\"", "tolerates no more failures", "\"members\":2", "\"tolerated-failures\":0"]
        {
            assert!(warning.contains(fragment), "{fragment} is not in {warning}");
        }
    }
}

#[tokio::test]
async fn an_odd_number_logs_no_warning() {
    let mut cluster = Cluster::start("odd", 1, &[]).await;
    assert!(!cluster.members[0].terminate().await.log.contains("even number of members"));
}

#[tokio::test]
async fn five_members_survive_the_loss_of_two() {
    let mut cluster = Cluster::start("five", 5, &ELECTIONS).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2, 3, 4]);
    load.wait_for_writes(50).await;
    let leader = cluster.leader().await;
    cluster.members[leader].crash();
    let next = cluster.others(leader)[0];
    cluster.members[next].crash();
    load.wait_for_writes(50).await;
    cluster.start_all();
    cluster.leader().await;
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
}

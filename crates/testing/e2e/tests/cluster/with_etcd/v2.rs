//! API version 2 in a cluster with etcd's own members.

use crate::migration::cluster_version;
use testkit::v2::{self, ENABLE, succeed, wait};
use testkit::{Cluster, etcd_3_5, etcd_3_7, http1, our_program, until};

#[tokio::test]
async fn requests_are_refused_until_the_last_member_of_3_5_is_replaced() {
    let mut cluster = Cluster::plan_of("v2-3.5", vec![etcd_3_5("etcd"), our_program(), our_program()], &[ENABLE]);
    let port = cluster.members[1].client_port;
    // The cluster has no version yet while its third member is missing.
    for count in [2, 3] {
        cluster.members[..count].iter_mut().filter(|member| !member.is_running()).for_each(testkit::Member::start);
        cluster.leader().await;
        for line in ["PUT /a", "GET /a", "GET /a?wait=true"] {
            let answer = v2::ask(port, line).await;
            assert_eq!((answer.status.as_u16(), &answer.json()["errorCode"]), (500, &300.into()), "{line}");
            assert!(answer.text().contains("while a member runs etcd 3.5"), "{answer:?}");
        }
        assert!(http1::get(port, "/v2/members").await.text().contains("etcd 3.5"));
    }
    succeed(cluster.members[0].client_port, "PUT /old").await;

    crate::migration::await_version(&cluster, "3.5.0").await;

    // A restart does not hide the member of 3.5 while it is down.
    cluster.make_leader(2).await;
    cluster.members[0].crash();
    restart(&mut cluster, 1).await;
    assert!(is_refused(port).await);

    cluster.members[0].program = our_program();
    cluster.members[0].flags(&["--discard-v2-keys"]);
    cluster.start_all();
    cluster.leader().await;
    until("the API is served", async || v2::ask(port, "PUT /a").await.status.is_success().then_some(())).await;
    assert_eq!(cluster_version(&cluster.members[1]).await, "3.5.0");

    // Neither does a Quorate member that is down count as one of 3.5.
    cluster.members[0].crash();
    succeed(port, "PUT /b").await;
    restart(&mut cluster, 1).await;
    succeed(port, "PUT /c").await;
}

#[tokio::test]
async fn requests_are_refused_again_when_a_member_of_3_5_joins() {
    let programs = vec![etcd_3_5("etcd"), etcd_3_5("etcd")];
    let mut cluster = Cluster::plan_of("v2-3.5-again", programs, &[ENABLE]);
    cluster.start_first(1).await;
    crate::migration::await_version(&cluster, "3.5.0").await;
    cluster.members[0].program = our_program();
    restart(&mut cluster, 0).await;
    let port = cluster.members[0].client_port;
    cluster.members[0].client().member_add_as_learner(vec![cluster.members[1].peer_url()]).await.expect("a learner");
    succeed(port, "PUT /a").await;

    cluster.start_all();
    until("the API is refused", async || is_refused(port).await.then_some(())).await;
}

async fn restart(cluster: &mut Cluster, number: usize) {
    cluster.members[number].crash();
    cluster.members[number].start();
    cluster.leader().await;
}

async fn is_refused(port: u16) -> bool {
    v2::ask(port, "GET /a").await.text().contains("while a member runs etcd 3.5")
}

#[tokio::test]
async fn members_of_3_7_replicate_the_keys() {
    let mut cluster = Cluster::plan_of("v2-3.7", vec![etcd_3_7("etcd"), etcd_3_7("etcd"), our_program()], &[]);
    cluster.members[2].flags(&[ENABLE]);
    cluster.start_all();
    cluster.leader().await;
    cluster.make_leader(0).await;
    let port = cluster.members[2].client_port;
    let mut events = wait(port, "/d?wait=true&stream=true").await;
    let lines = ["PUT /d/e/a", "PUT /d/e/a?prevExist=true", "PUT /d/e/a?prevExist=true", "POST /d", "POST /d"];
    for line in lines.into_iter().chain(["DELETE /d/e/a", "DELETE /d/e?dir=true", "PUT /d?prevExist=true&ttl=1"]) {
        succeed(port, line).await;
    }
    assert_eq!(
        [events.next().await.as_deref(), events.next().await.as_deref()],
        [Some("update /d"), Some("expire /d")]
    );
    cluster.wait_until_consistent().await;
}

//! `snapshot save` warns if the member may lack acknowledged writes.

use crate::guide::put;
use crate::inspect::relays::{Fault, behind_relays, sender};
use testkit::manual::Page;
use testkit::{Cluster, until};

/// Saves and verifies a snapshot of member `number`. Returns the warning.
async fn save(page: &Page, number: usize) -> String {
    let save = format!("ETCDCTL_COMMAND_TIMEOUT=6s etcdctl --endpoints 10.0.0.{number}:2379 snapshot save new.db");
    let output = page.run(&format!("{save}; etcdutl snapshot status new.db; rm new.db")).await;
    output.lines().filter(|line| line.contains("the snapshot may be stale")).collect()
}

async fn expect_cause(page: &Page, number: usize, cause: &str) {
    let warning = save(page, number).await;
    assert!(warning.contains(cause), "{warning:?}");
}

#[tokio::test]
async fn a_voter_that_is_cut_off() {
    for program in [testkit::our_program(), testkit::etcd_3_7("etcd")] {
        let (cluster, rule) = behind_relays(Cluster::plan_of("stale-voter", vec![program; 3], &[])).await;
        let (page, m3) = (Page::read(&cluster), sender(&cluster, 2).await);
        assert_eq!(save(&page, 3).await, "");
        drop(rule.send_replace(Box::new(
            move |to, head| if to == 2 || head.contains(&m3) { Fault::Stall } else { Fault::None },
        )));
        expect_cause(&page, 3, "it is cut off or lags behind").await;
        until("m3 has no leader", async || cluster.members[2].status().await.filter(|it| it.leader == 0)).await;
        expect_cause(&page, 3, "has no leader").await;
        assert_eq!(save(&page, 2).await, "");
    }
}

#[tokio::test]
async fn a_learner_that_lags() {
    let mut cluster = Cluster::plan("stale-learner", 2, &[]);
    let (page, disk) = (Page::read(&cluster), cluster.members[1].slow_disk());
    cluster.start_first(1).await;
    let leader = cluster.members[0].client();
    leader.member_add_as_learner(vec![cluster.members[1].peer_url()]).await.expect("a learner");
    cluster.start_all();
    cluster.leader().await;
    assert_eq!(save(&page, 2).await, "");
    disk.hang(&cluster.members[1].data);
    put(&leader, "key").await;
    expect_cause(&page, 2, "is a learner, and lags behind its leader").await;
    cluster.members[0].pause();
    expect_cause(&page, 2, "leader").await;
}

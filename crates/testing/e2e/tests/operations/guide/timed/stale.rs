//! `snapshot save` warns or fails if the member may lack acknowledged writes.
use crate::inspect::relays::{Fault, behind_relays, sender};
use rustix::process::Signal;
use std::time::Duration;
use testkit::manual::Page;
use testkit::{Cluster, put, until};

const FAILED: &str = "FAILED";

/// Saves and verifies a snapshot of member `number`. Returns the warning, with [`FAILED`] if the command has failed.
async fn save(page: &Page, number: usize) -> String {
    let save = format!("ETCDCTL_COMMAND_TIMEOUT=6s etcdctl --endpoints 10.0.0.{number}:2379 snapshot save new.db");
    let output = page.run(&format!("{save} || echo {FAILED}; etcdutl snapshot status new.db; rm new.db")).await;
    output.lines().filter(|line| line.contains("the snapshot may be stale") || *line == FAILED).collect()
}

async fn expect_cause(page: &Page, number: usize, cause: &str, fails: bool) {
    let warning = save(page, number).await;
    assert!(warning.contains(cause) && warning.contains(FAILED) == fails, "{warning:?}");
}

#[tokio::test]
async fn a_survivor_succeeds_until_it_restarts() {
    let mut cluster = Cluster::start("stale-restart", 2, &[]).await;
    let page = Page::read(&cluster);
    cluster.members[1].crash();
    until("m1 has no leader", async || cluster.members[0].status().await.filter(|it| it.leader == 0)).await;
    expect_cause(&page, 1, "has no leader", false).await;

    cluster.members[0].crash();
    cluster.members[0].start();
    until("m1 answers", async || cluster.members[0].status().await).await;
    expect_cause(&page, 1, "has had no quorum since its start", true).await;
    page.run("etcdctl --endpoints 10.0.0.1:2379 snapshot save new.db --allow-stale").await;
}

#[tokio::test]
async fn only_a_file_of_the_same_history_is_replaced() {
    let (other, mut cluster) = (Cluster::start("stale-other", 1, &[]).await, Cluster::start("stale-own", 2, &[]).await);
    let (page, url) = (Page::read(&cluster), other.members[0].client_url());
    page.run(&format!("export ETCDCTL_ENDPOINTS={url}; etcdctl put k other; etcdctl snapshot save other.db")).await;
    let compacted = "etcdctl compaction 2; etcdctl snapshot save unknown.db; touch unknown.db.kept-1";
    page.run(&format!("export ETCDCTL_ENDPOINTS={url}; {compacted}")).await;
    let own = "export ETCDCTL_ENDPOINTS=10.0.0.1:2379";
    page.run(&format!("{own}; etcdctl put k 1; etcdctl snapshot save own.db; etcdctl put k 2")).await;
    cluster.members[1].crash();
    until("m1 has no leader", async || cluster.members[0].status().await.filter(|it| it.leader == 0)).await;
    page.run(&format!("{own}; for name in own other unknown; do etcdctl snapshot save $name.db; done")).await;
    assert_eq!(page.run("echo *.kept-*").await, "other.db.kept-1 unknown.db.kept-1 unknown.db.kept-2\n");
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
        let warning = save(&page, 3).await;
        assert!(warning.contains("it is cut off or lags behind"), "{warning:?}");
        until("m3 has no leader", async || cluster.members[2].status().await.filter(|it| it.leader == 0)).await;
        assert_eq!(save(&page, 2).await, "");

        page.run("etcdctl --endpoints 10.0.0.2:2379 role add later").await;
        expect_cause(&page, 3, "has no leader", true).await;
        for number in [2, 3, 3] {
            page.run(&format!("etcdctl --endpoints 10.0.0.{number}:2379 snapshot save daily.db --allow-stale")).await;
        }
        assert_eq!(page.run("echo daily*").await, "daily.db daily.db.kept-1\n");
    }
}

async fn start_with_learner(cluster: &mut Cluster) {
    cluster.start_first(1).await;
    cluster.members[0].client().member_add_as_learner(vec![cluster.members[1].peer_url()]).await.expect("a learner");
    cluster.start_all();
    cluster.leader().await;
}

#[tokio::test]
async fn a_healthy_learner_of_etcd() {
    let mut cluster = Cluster::plan_of("stale-etcd", vec![testkit::etcd_3_7("etcd"); 2], &[]);
    start_with_learner(&mut cluster).await;
    expect_cause(&Page::read(&cluster), 2, "it is a learner that runs etcd", false).await;
}

#[tokio::test]
async fn a_learner_that_lags() {
    let mut cluster = Cluster::plan("stale-learner", 2, &[]);
    let (page, disk) = (Page::read(&cluster), cluster.members[1].slow_disk());
    start_with_learner(&mut cluster).await;
    assert_eq!(save(&page, 2).await, "");
    disk.hang(&cluster.members[1].data);
    put(&cluster.members[0].client(), "key", "v").await;
    expect_cause(&page, 2, "is a learner, and lags behind its leader", true).await;
    cluster.members[0].pause();
    expect_cause(&page, 2, "it is a learner and the position of its leader is unknown", false).await;
}

#[tokio::test]
async fn a_member_that_answers_only_after_the_check() {
    let cluster = Cluster::start("stale-late", 1, &[]).await;
    let page = Page::read(&cluster);
    cluster.members[0].signal(Signal::STOP);
    let mut saving = page.begin("ETCDCTL_COMMAND_TIMEOUT=8s etcdctl snapshot save new.db --allow-stale 2>&1");
    saving.until("created temporary db file").await;
    // The check ends after 4 s. The download has 8 s from then on.
    tokio::time::sleep(Duration::from_millis(8500)).await;
    cluster.members[0].signal(Signal::CONT);
    let output = saving.until("Snapshot saved").await;
    assert!(output.contains("could not be checked, because it did not report its status"), "{output}");
}

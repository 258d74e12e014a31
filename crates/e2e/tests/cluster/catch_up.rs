//! A member that was down catches up while clients write: from the leader's log, or from a snapshot if that log is
//! truncated.

use proto::etcdserverpb::RangeRequest;
use testkit::Cluster;
use testkit::load::{self, Load};

/// The log message of a member that installs a leader's snapshot.
const INSTALLED: &str = "applied snapshot";

/// Kills one member, waits for `missed` writes, restarts it, and checks that it catches up under load. Returns its log
/// since the restart.
async fn miss(title: &str, catch_up_entries: &str, missed: usize) -> String {
    let flags = ["--snapshot-count", "100", "--snapshot-catchup-entries", catch_up_entries];
    let mut cluster = Cluster::start(title, 3, &flags).await;
    let away = cluster.others(cluster.leader().await)[0];
    let present = cluster.others(away);
    let load = Load::start(&cluster, "load", 8, &present);
    load.wait_for_writes(50).await;
    cluster.members[away].kill();
    let output_before = cluster.members[away].output().len();
    load.wait_for_writes(missed).await;
    let revision = cluster.members[present[0]]
        .status()
        .await
        .and_then(|status| status.header)
        .expect("the process is running")
        .revision;
    cluster.members[away].start();
    testkit::until("the restarted member has caught up", async || {
        let header = cluster.members[away].status().await?.header?;
        (header.revision >= revision).then_some(())
    })
    .await;
    load.wait_for_writes(50).await;
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.members[away].client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;

    // The received state survives a crash.
    cluster.members[away].kill();
    cluster.members[away].start();
    cluster.leader().await;
    load::expect_all(&cluster.members[away].client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    cluster.members[away].output()[output_before..].to_owned()
}

#[tokio::test]
async fn from_the_log() {
    let output = miss("catch-up-log", "500000", 1_200).await;
    assert!(!output.contains(INSTALLED), "the log was long enough, yet a snapshot was sent");
}

#[tokio::test]
async fn from_a_snapshot_when_the_log_is_truncated() {
    let output = miss("catch-up-snapshot", "10", 600).await;
    assert!(output.contains(INSTALLED), "the log was too short, yet no snapshot was installed");
}

/// Followers are killed in turn, also while they are catching up.
#[tokio::test]
async fn killed_while_catching_up() {
    let flags = ["--snapshot-count", "50", "--snapshot-catchup-entries", "5"];
    let mut cluster = Cluster::start("catch-up-killed", 3, &flags).await;
    let away = cluster.others(cluster.leader().await)[0];
    let load = Load::start(&cluster, "load", 8, &cluster.others(away));
    for _ in 0..4 {
        cluster.members[away].kill();
        load.wait_for_writes(150).await;
        let offset = cluster.members[away].output().len();
        cluster.members[away].start();
        testkit::until("the member is catching up", async || {
            cluster.members[away].output()[offset..].contains("applying snapshot").then_some(())
        })
        .await;
    }
    load.wait_for_writes(50).await;
    let acknowledged = load.stop().await;
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    load::expect_all(&cluster.members[away].client(), "load", &acknowledged).await;
    let all = RangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        serializable: true,
        count_only: true,
        ..RangeRequest::default()
    };
    let mut counts = Vec::new();
    for member in &cluster.members {
        counts.push(member.client().range(all.clone()).await.expect("a count").count);
    }
    assert!(counts.iter().all(|count| *count == counts[0]), "{counts:?}");
}

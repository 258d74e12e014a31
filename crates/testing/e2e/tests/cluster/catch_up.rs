//! A member that was down catches up while clients write: from the leader's log, or from a snapshot if that log is
//! truncated.

use proto::etcdserverpb::RangeRequest;
use testkit::Cluster;
use testkit::load::{self, Load};
use testkit::relay::{Connection, Relay};
use tokio::sync::watch;

/// The log message of a member that installs a leader's snapshot.
const INSTALLED: &str = "applied snapshot";

/// Kills one member, waits for `missed` writes, restarts it, and checks that it catches up under load. Returns its log
/// since the restart. The text `awaited` must appear in it.
async fn catch_up_after(title: &str, catch_up_entries: &str, missed: usize, awaited: Option<&str>) -> String {
    let flags = ["--snapshot-count", "100", "--snapshot-catchup-entries", catch_up_entries];
    let mut cluster = Cluster::start(title, 3, &flags).await;
    let away = cluster.others(cluster.leader().await)[0];
    let present = cluster.others(away);
    let load = Load::start(&cluster, "load", 8, &present);
    load.wait_for_writes(50).await;
    cluster.kill_for_snapshot(away).await;
    cluster.members[away].clear_log();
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
    if let Some(text) = awaited {
        cluster.members[away].logged(text).await;
    }
    // The crash must lose no line.
    crate::records::mark(&cluster.members[away]).await;

    // The received state survives a crash.
    cluster.members[away].crash();
    cluster.members[away].start();
    cluster.leader().await;
    load::expect_all(&cluster.members[away].client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    cluster.members[away].terminate().await.log
}

#[tokio::test]
async fn from_the_log() {
    let output = catch_up_after("catch-up-log", "500000", 1_200, None).await;
    assert!(!output.contains(INSTALLED), "the log was long enough, yet a snapshot was sent");
}

#[tokio::test]
async fn from_a_snapshot_when_the_log_is_truncated() {
    catch_up_after("catch-up-snapshot", "10", 600, Some(INSTALLED)).await;
}

/// A snapshot increments `snapshots`, and waits until `is_open` is set.
async fn hold_snapshot(
    connection: Connection,
    snapshots: watch::Sender<usize>,
    mut is_open: watch::Receiver<bool>,
) -> std::io::Result<()> {
    if connection.head().await?.starts_with("post /raft/snapshot") {
        snapshots.send_modify(|count| *count += 1);
        is_open.wait_for(|is_open| *is_open).await.map_err(std::io::Error::other)?;
    }
    connection.forward().await
}

/// The snapshot takes far longer than the leader's entries stay in memory. The member that lags runs `program`.
async fn after_a_slow_snapshot(title: &str, program: std::path::PathBuf) {
    let flags = ["--snapshot-count", "20", "--snapshot-catchup-entries", "10"];
    let mut cluster = Cluster::plan_of(title, vec![testkit::our_program(), program, testkit::our_program()], &flags);
    let snapshots = watch::Sender::new(0);
    let (is_open, gate) = watch::channel(false);
    let counted = snapshots.clone();
    let serve = move |connection| hold_snapshot(connection, counted.clone(), gate.clone());
    Relay::before_peer(&mut cluster.members[1], cluster.ports.port(6), serve).await;

    [0, 2].into_iter().for_each(|number| cluster.members[number].start());
    cluster.leader().await;
    let load = Load::start(&cluster, "load", 8, &[0, 2]);
    load.wait_for_writes(200).await;
    cluster.members[1].start();
    testkit::in_time("a snapshot", snapshots.subscribe().wait_for(|count| *count > 0)).await.expect("the relay runs");
    load.wait_for_writes(1_000).await;
    is_open.send_replace(true);
    let so_far = load.so_far();
    load::expect_all(&cluster.members[1].client(), "load", &so_far).await;
    load.stop().await;
    cluster.wait_until_consistent().await;
    assert_eq!(*snapshots.borrow(), 1);
}

#[tokio::test]
async fn from_the_log_after_a_slow_snapshot() {
    after_a_slow_snapshot("catch-up-slow", testkit::our_program()).await;
}

/// Followers are killed in turn, also while they are catching up.
#[tokio::test]
async fn killed_while_catching_up() {
    let flags = ["--snapshot-count", "50", "--snapshot-catchup-entries", "5"];
    let mut cluster = Cluster::start("catch-up-killed", 3, &flags).await;
    let away = cluster.others(cluster.leader().await)[0];
    let load = Load::start(&cluster, "load", 8, &cluster.others(away));
    for _ in 0..4 {
        cluster.kill_for_snapshot(away).await;
        load.wait_for_writes(150).await;
        let log = cluster.members[away].log.rest();
        cluster.members[away].start();
        log.line("applying snapshot").await;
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

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn a_member_of_etcd_catches_up_from_the_log_after_a_slow_snapshot() {
        super::after_a_slow_snapshot("catch-up-slow-etcd", testkit::etcd_3_7("etcd")).await;
    }
}

//! Each alert of etcd's mixin meets a real fault. The metrics in its expression move as they do in etcd 3.7.
//!
//! `etcdInsufficientMembers` reads only `up`, which Prometheus sets.

use super::page::{Page, labels};
use proto::etcdserverpb::CompactionRequest;
use quorate_client::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;
use testkit::relay::Relay;
use testkit::{Cluster, ELECTIONS, Member, until};

const FAILED_CODES: [&str; 7] =
    ["Unknown", "FailedPrecondition", "ResourceExhausted", "Internal", "Unavailable", "DataLoss", "DeadlineExceeded"];
const PUT: &str = r#"grpc_method="Put""#;

macro_rules! tests {
    ($program:expr) => {
        tests!($program => members_down no_leader high_number_of_leader_changes failed_requests_without_a_quorum
            failed_requests_on_a_hung_disk slow_syncs_commits_and_requests member_communication_slow database_sizes);
    };
    ($program:expr => $($name:ident)+) => {$(
        #[tokio::test]
        async fn $name() {
            crate::metrics::alerts::$name($program).await;
        }
    )+};
}

#[cfg(feature = "all")]
mod timed {
    tests!(testkit::our_program());

    mod etcd {
        tests!(testkit::etcd_3_7("etcd"));
    }
}

/// What the metrics of a member have done since a moment, as `increase` sees it.
struct Window<'a> {
    member: &'a Member,
    start: Page,
}

impl Window<'_> {
    async fn open(member: &Member) -> Window<'_> {
        Window { member, start: until("the member has metrics", async || Page::of(member).await).await }
    }

    /// The increase of each row that has this name and contains `selector`.
    async fn increases(&self, name: &str, selector: &str) -> Vec<(String, f64)> {
        let page = Page::of(self.member).await.expect("the process is running");
        let rows = page.0.into_values().flat_map(|family| family.rows);
        let rows = rows.filter(|(row, _)| row.split('{').next() == Some(name) && row.contains(selector));
        rows.map(|(row, value)| (row.clone(), value - self.start.value(&row).unwrap_or(0.0))).collect()
    }

    async fn increase(&self, name: &str, selector: &str) -> f64 {
        self.increases(name, selector).await.iter().map(|(_, increase)| increase).sum()
    }

    /// Whether the 99th percentile of a histogram is in a bucket above the one that ends at `bound`.
    async fn exceeds(&self, histogram: &str, selector: &str, bound: &str) -> bool {
        let buckets = self.increases(&format!("{histogram}_bucket"), selector).await;
        let up_to = |bound| -> f64 {
            buckets.iter().filter(|(row, _)| labels(row).any(|label| label == ("le", bound))).map(|row| row.1).sum()
        };
        assert!(buckets.is_empty() || buckets.iter().any(|(row, _)| row.contains(&format!("le=\"{bound}\""))));
        up_to(bound) < 0.99 * up_to("+Inf")
    }
}

async fn gauge(member: &Member, name: &str) -> f64 {
    Page::of(member).await.and_then(|page| page.value(name)).expect("the metric exists")
}

fn plan(program: PathBuf, count: usize, flags: &[&str]) -> Cluster {
    Cluster::plan_of("alerts", vec![program; count], &[&ELECTIONS, flags].concat())
}

/// Starts the members. The first one follows.
async fn start(mut cluster: Cluster) -> Cluster {
    cluster.start_all();
    cluster.make_leader(cluster.members.len() - 1).await;
    cluster
}

/// The failures must continue, because the alert reads their rate. A paused member causes none in either program, and
/// the alert finds it by `up`.
async fn members_down(program: PathBuf) {
    let mut cluster = start(plan(program, 3, &[])).await;
    let to = format!("To=\"{:x}\"", cluster.id(0).await);
    cluster.members[0].crash();
    for _ in 0..3 {
        let window = Window::open(&cluster.members[2]).await;
        let failures = async || window.increase("etcd_network_peer_sent_failures_total", &to).await;
        until("messages fail", async || (failures().await >= 10.0).then_some(())).await;
    }
}

async fn no_leader(program: PathBuf) {
    let mut cluster = start(plan(program, 3, &[])).await;
    assert_eq!(gauge(&cluster.members[0], "etcd_server_has_leader").await, 1.0);
    cluster.members[1..].iter_mut().for_each(Member::crash);
    until("no leader", async || (gauge(&cluster.members[0], "etcd_server_has_leader").await == 0.0).then_some(()))
        .await;
}

async fn high_number_of_leader_changes(program: PathBuf) {
    let cluster = start(plan(program, 3, &[])).await;
    let window = Window::open(&cluster.members[0]).await;
    for leader in [1, 2, 1, 2] {
        cluster.make_leader(leader).await;
    }
    let changes = async || window.increase("etcd_server_leader_changes_seen_total", "").await;
    until("all changes are counted", async || (changes().await >= 4.0).then_some(())).await;
}

/// `etcdHighNumberOfFailedGRPCRequests` and `etcdHighNumberOfFailedProposals`. The first round begins before the member
/// has noticed the fault, and the second one afterwards.
async fn expect_failed_puts(member: &Member) {
    let kv = member.client().with_timeout(Some(Duration::from_secs(8))).kv();
    for round in 1..=2 {
        let window = Window::open(member).await;
        let puts = futures_util::future::join_all((0..10).map(|_| kv.put("k", "v"))).await;
        assert!(puts.iter().all(Result::is_err));
        let calls = window.increases("grpc_server_handled_total", PUT).await;
        let is_failure =
            |row: &str| labels(row).any(|(name, code)| name == "grpc_code" && FAILED_CODES.contains(&code));
        let failed: f64 = calls.iter().filter(|(row, _)| is_failure(row)).map(|row| row.1).sum();
        assert!(failed > 0.05 * calls.iter().map(|row| row.1).sum::<f64>(), "round {round}: {calls:?}");
        let proposals = window.increase("etcd_server_proposals_failed_total", "").await;
        assert!(proposals >= 10.0, "round {round}: {proposals} failed proposals");
    }
}

async fn failed_requests_without_a_quorum(program: PathBuf) {
    let mut cluster = start(plan(program, 3, &[])).await;
    cluster.members[1..].iter_mut().for_each(Member::crash);
    expect_failed_puts(&cluster.members[0]).await;
}

async fn failed_requests_on_a_hung_disk(program: PathBuf) {
    let mut cluster = plan(program, 3, &[]);
    let disk = cluster.members[0].slow_disk();
    let cluster = start(cluster).await;
    disk.hang(&cluster.members[0].data);
    // A follower of etcd applies a committed entry while it writes it, so a put can succeed until a write hangs.
    cluster.members[2].client().kv().put("k", "v").await.expect("the others are a quorum");
    until("a write hangs", async || (disk.affected_calls() > 0).then_some(())).await;
    expect_failed_puts(&cluster.members[0]).await;
    disk.release();
}

/// `etcdHighFsyncDurations`, `etcdHighCommitDurations` and `etcdGRPCRequestsSlow`.
async fn slow_syncs_commits_and_requests(program: PathBuf) {
    let mut cluster = plan(program, 1, &["--metrics=extensive"]);
    let disk = cluster.members[0].slow_disk();
    let cluster = start(cluster).await;
    let (member, kv) = (&cluster.members[0], cluster.client().kv());
    disk.delay_syncs(&member.data, Duration::from_millis(500));
    let window = Window::open(member).await;
    for _ in 0..8 {
        kv.put("k", "v").await.unwrap();
    }
    assert!(window.exceeds("etcd_disk_wal_fsync_duration_seconds", "", "0.256").await);
    assert!(window.exceeds("etcd_disk_backend_commit_duration_seconds", "", "0.256").await);
    assert!(window.exceeds("grpc_server_handling_seconds", PUT, "0.25").await);
}

async fn member_communication_slow(program: PathBuf) {
    let mut cluster = Cluster::plan_of("alerts", vec![program; 3], &[]);
    Relay::before_peer(&mut cluster.members[0], cluster.ports.port(6), |connection| {
        connection.pause(Duration::ZERO, Duration::from_millis(250))
    })
    .await;
    cluster.start_all();
    let (to, window) = (format!("To=\"{:x}\"", cluster.id(0).await), Window::open(&cluster.members[1]).await);
    let is_slow = async || window.exceeds("etcd_network_peer_round_trip_time_seconds", &to, "0.2048").await;
    until("round trips are slow", async || is_slow().await.then_some(())).await;
}

/// `etcdExcessiveDatabaseGrowth`, `etcdDatabaseQuotaLowSpace` and `etcdDatabaseHighFragmentationRatio`.
async fn database_sizes(program: PathBuf) {
    const SIZE: &str = "etcd_mvcc_db_total_size_in_bytes";
    let cluster = start(plan(program, 1, &["--quota-backend-bytes=16777216"])).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let quota = gauge(member, "etcd_server_quota_backend_bytes").await;
    assert!(gauge(member, SIZE).await < 0.05 * quota);
    let refusal = until("the quota is used", async || client.kv().put("k", vec![0; 128 << 10]).await.err()).await;
    assert_eq!(refusal.kind(), ErrorKind::NoSpace);
    assert!(gauge(member, SIZE).await > 0.95 * quota);

    let revision = client.status().await.unwrap().header.unwrap().revision;
    client.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    let in_use = async || gauge(member, "etcd_mvcc_db_total_size_in_use_in_bytes").await;
    until("little is in use", async || {
        // etcd releases pages with its next commits. These writes pass the alarm, and change something each time.
        client.role_add("any").await.unwrap();
        client.role_delete("any").await.unwrap();
        (in_use().await < 0.5 * quota).then_some(())
    })
    .await;
    client.defragment().await.unwrap();
    until("the free space is returned", async || (gauge(member, SIZE).await < 0.5 * quota).then_some(())).await;
}

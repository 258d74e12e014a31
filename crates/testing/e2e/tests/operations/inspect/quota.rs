//! The leader frees a quota that the history of Kubernetes has filled, and no other.

use super::operator::{Operator, Style, secured};
use super::support::{put, start};
use proto::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest};
use proto::quoratepb::ReportBackupRequest;
use quorate_client::{Client, ErrorKind};
use testkit::{Cluster, our_program, until};

const QUOTA: &str = "--quota-backend-bytes=4000000";
const BUSY: &str = "/registry/configmaps/shop/busy";
const COMPACTED: &str = "the history of Kubernetes has filled the quota";

/// One turn of the API server's compactor.
async fn compact_as_kubernetes(client: &Client) {
    let revision = put(client, "compact_rev_key", "0").await;
    put(client, "compact_rev_key", revision.to_string()).await;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
}

async fn try_put(client: &Client, key: &str) -> quorate_client::Result<i64> {
    let put = PutRequest { key: key.to_owned().into(), value: vec![7; 100_000].into(), ..PutRequest::default() };
    Ok(client.put(put).await?.header.expect("a header").revision)
}

/// Puts until the quota refuses that. Returns the first and the last revision.
async fn fill(client: &Client, key: impl Fn(usize) -> String) -> [i64; 2] {
    let mut revisions = Vec::new();
    for number in 0..100 {
        match try_put(client, &key(number)).await {
            Ok(revision) => revisions.push(revision),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::NoSpace, "{error}");
                return [revisions[0], revisions[revisions.len() - 1]];
            }
        }
    }
    panic!("ten megabytes fit into the quota");
}

async fn has_revision(client: &Client, revision: i64) -> bool {
    match client.range(RangeRequest { key: BUSY.into(), revision, ..RangeRequest::default() }).await {
        Ok(_) => true,
        Err(error) if error.kind() == ErrorKind::Compacted => false,
        Err(error) => panic!("{error}"),
    }
}

/// Reports as a healthy archiver does.
async fn report(client: &Client, age_seconds: u64) {
    let report = ReportBackupRequest { is_restorable: true, age_seconds, ..ReportBackupRequest::default() };
    client.report_backup(report).await.expect("a report");
}

async fn await_writes(client: &Client) {
    until("writes are accepted again", async || try_put(client, BUSY).await.ok()).await;
}

/// Checks that a full quota stays as it is. A member looks at its alarm twice a second, and does not log that.
async fn expect_no_compaction(cluster: &Cluster, first: i64) {
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    assert!(has_revision(&cluster.client(), first).await);
    assert!(try_put(&cluster.client(), BUSY).await.is_err());
}

#[tokio::test]
async fn the_history_of_kubernetes_is_compacted_by_a_quarter_of_the_quota() {
    let (cluster, files) = secured("quota-kubernetes", vec![our_program(); 3], &[QUOTA]).await;
    let client = cluster.members[0].client();
    compact_as_kubernetes(&client).await;

    let [first, last] = fill(&client, |_| BUSY.to_owned()).await;
    await_writes(&client).await;
    cluster.any_logged(COMPACTED, |line| line.contains(COMPACTED)).await;
    assert!(!has_revision(&client, first + 8).await && has_revision(&client, first + 12).await, "of {first} to {last}");

    let operator = Operator::at(&cluster.members[0], &files, Style::Password);
    let finding = operator.finding("quota-compaction", "1 such compaction ").await;
    operator.follow(&finding, "du --depth").await.expect(0, &["busy"]);

    // The key no longer names the last compaction.
    fill(&client, |_| BUSY.to_owned()).await;
    await_writes(&client).await;
    compact_as_kubernetes(&client).await;
}

#[tokio::test]
async fn a_failed_or_a_small_compaction_of_kubernetes_does_not_prevent_it() {
    let cluster = start("quota-band", vec![our_program()], &[QUOTA, "--max-request-bytes=101000"]).await;
    let client = cluster.client();
    compact_as_kubernetes(&client).await;
    let revision = put(&client, "other", "").await;
    put(&client, "compact_rev_key", revision.to_string()).await;

    report(&client, 3_600).await;
    let [first, _] = fill(&client, |_| BUSY.to_owned()).await;
    cluster.members[0].logged("waiting for the archiver").await;
    client.compact(CompactionRequest { revision: first, physical: true }).await.expect("a compaction");

    until("writes are accepted again", async || {
        report(&client, 0).await;
        try_put(&client, BUSY).await.ok()
    })
    .await;
    cluster.members[0].logged(COMPACTED).await;
}

#[tokio::test]
async fn a_restart_does_not_end_the_compactions() {
    let mut cluster = start("quota-restart", vec![our_program()], &[QUOTA]).await;
    compact_as_kubernetes(&cluster.client()).await;
    fill(&cluster.client(), |_| BUSY.to_owned()).await;
    await_writes(&cluster.client()).await;

    cluster.members[0].crash();
    cluster.members[0].start();
    await_writes(&cluster.client()).await;
    fill(&cluster.client(), |_| BUSY.to_owned()).await;
    await_writes(&cluster.client()).await;
}

#[tokio::test]
async fn a_member_that_is_down_does_not_keep_the_cluster_read_only() {
    let mut cluster = start("quota-down", vec![our_program(); 3], &[QUOTA]).await;
    cluster.make_leader(0).await;
    let client = cluster.members[2].client();
    compact_as_kubernetes(&client).await;

    // The archiver delays the compaction, and the restart makes the members forget it.
    report(&client, 3_600).await;
    fill(&client, |_| BUSY.to_owned()).await;
    cluster.kill_all_when_durable().await;

    (0..2).for_each(|number| cluster.members[number].start());
    await_writes(&cluster.client_of(&[0, 1])).await;
}

#[tokio::test]
async fn the_compaction_waits_for_a_healthy_archiver_at_any_member() {
    let cluster = start("quota-archiver", vec![our_program(); 3], &[QUOTA]).await;
    cluster.make_leader(0).await;
    let client = cluster.members[1].client();
    compact_as_kubernetes(&client).await;

    report(&client, 3_600).await;
    let [first, _] = fill(&client, |_| BUSY.to_owned()).await;
    report(&client, 3_600).await;
    cluster.members[0].logged("waiting for the archiver").await;
    expect_no_compaction(&cluster, first).await;

    until("writes are accepted again", async || {
        report(&client, 0).await;
        try_put(&client, BUSY).await.ok()
    })
    .await;
}

#[tokio::test]
async fn live_data_another_user_or_the_flag_prevent_the_compaction() {
    let is_left_alone = async |title, flag, is_kubernetes, keys| {
        let cluster = start(title, vec![our_program()], &[QUOTA, flag]).await;
        if is_kubernetes {
            compact_as_kubernetes(&cluster.client()).await;
        } else {
            put(&cluster.client(), "compact_rev_key", "1").await;
        }

        let [first, _] = fill(&cluster.client(), |number| format!("{BUSY}{}", number % keys)).await;
        expect_no_compaction(&cluster, first).await;
    };

    tokio::join!(
        is_left_alone("quota-live", "--auto-disarm-nospace=true", true, 33),
        is_left_alone("quota-other", "--auto-disarm-nospace=true", false, 1),
        is_left_alone("quota-flag", "--auto-disarm-nospace=false", true, 1),
    );
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn the_history_is_not_compacted_beside_a_member_of_etcd() {
        let programs = vec![our_program(), our_program(), testkit::etcd_3_7("etcd")];
        let cluster = start("quota-mixed", programs, &[QUOTA]).await;
        cluster.make_leader(0).await;
        let client = cluster.members[0].client();
        compact_as_kubernetes(&client).await;

        let [first, _] = fill(&client, |_| BUSY.to_owned()).await;
        expect_no_compaction(&cluster, first).await;
    }
}

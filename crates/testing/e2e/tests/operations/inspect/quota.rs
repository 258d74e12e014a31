//! The leader frees a quota that the history of Kubernetes has filled, and no other.

use super::operator::{Operator, Style, secured};
use super::support::start;
use proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use proto::quoratepb::ReportBackupRequest;
use quorate_client::{Client, ErrorKind};
use testkit::{Cluster, our_program, put, until};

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

/// Checks that the leader, which is the first member, leaves a full quota as it is for this reason.
async fn expect_no_compaction(cluster: &Cluster, first: i64, reason: &str) {
    cluster.members[0].logged(reason).await;

    let client = cluster.members[0].client();
    assert!(has_revision(&client, first).await);
    assert!(try_put(&client, BUSY).await.is_err());
}

async fn report_until_writes_return(client: &Client) {
    until("writes are accepted again", async || {
        report(client, 0).await;
        try_put(client, BUSY).await.ok()
    })
    .await;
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

    report_until_writes_return(&client).await;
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
async fn a_member_that_fails_neither_keeps_its_alarm_nor_hides_its_archiver() {
    let mut cluster = start("quota-down", vec![our_program(); 3], &[QUOTA]).await;
    cluster.make_leader(0).await;
    let client = cluster.members[2].client();
    compact_as_kubernetes(&client).await;

    report(&client, 3_600).await;
    let [first, _] = fill(&client, |_| BUSY.to_owned()).await;
    expect_no_compaction(&cluster, first, "waiting for the archiver").await;

    cluster.members[2].crash();
    expect_no_compaction(&cluster, first, "an archiver that may be moving").await;
    report_until_writes_return(&cluster.members[1].client()).await;
}

#[tokio::test]
async fn a_member_that_stays_down_delays_only_the_first_compaction() {
    let mut cluster = start("quota-long-down", vec![our_program(); 3], &[QUOTA]).await;
    cluster.make_leader(0).await;
    let client = cluster.members[0].client();
    compact_as_kubernetes(&cluster.members[2].client()).await;

    cluster.members[2].crash();
    fill(&client, |_| BUSY.to_owned()).await;
    cluster.members[0].logged(COMPACTED).await;
    await_writes(&client).await;

    let later = cluster.members[0].log.rest();
    fill(&client, |_| BUSY.to_owned()).await;
    let decision = later.line_where("the decision", |line| line.contains(COMPACTED) || line.contains("archiver")).await;
    assert!(decision.contains(COMPACTED), "{decision}");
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
    expect_no_compaction(&cluster, first, "waiting for the archiver").await;

    report_until_writes_return(&client).await;
}

#[tokio::test]
async fn live_data_is_not_compacted() {
    let cluster = start("quota-live", vec![our_program()], &[QUOTA]).await;
    compact_as_kubernetes(&cluster.client()).await;

    // The history has one percent of the quota, and five must be free.
    let first = put(&cluster.client(), BUSY, "v".repeat(40_000)).await;
    put(&cluster.client(), BUSY, "").await;
    fill(&cluster.client(), |number| format!("{BUSY}{number}")).await;
    expect_no_compaction(&cluster, first, "too small to end the alarm").await;
}

#[tokio::test]
async fn less_history_than_a_quarter_is_compacted_if_that_ends_the_alarm() {
    let mut cluster = start("quota-little", vec![our_program(); 3], &[QUOTA]).await;
    cluster.make_leader(0).await;
    compact_as_kubernetes(&cluster.client()).await;

    // Live objects take 78 % of the quota, and then 88 %. The alarm is that of a follower, and then of the leader.
    for (member, objects) in [(1, 30), (0, 34)] {
        let client = cluster.members[member].client();
        let [_, last] = fill(&client, |number| format!("{BUSY}{}", number % objects)).await;
        await_writes(&client).await;
        assert!(!has_revision(&client, last - 1).await, "all history is compacted");

        let objects = DeleteRangeRequest {
            key: format!("{BUSY}0").into(),
            range_end: format!("{BUSY}:").into(),
            ..Default::default()
        };
        client.delete(objects).await.expect("a deletion");
        compact_as_kubernetes(&client).await;
    }
    assert!(!cluster.members[0].terminate().await.log.contains("too small to end the alarm"));
}

#[tokio::test]
async fn the_history_of_another_user_is_not_compacted() {
    let cluster = start("quota-other", vec![our_program()], &[QUOTA]).await;
    put(&cluster.client(), "compact_rev_key", "1").await;

    let [first, _] = fill(&cluster.client(), |_| BUSY.to_owned()).await;
    expect_no_compaction(&cluster, first, "the compactor of Kubernetes has not run").await;
}

#[tokio::test]
async fn the_flag_prevents_the_compaction() {
    let cluster = start("quota-flag", vec![our_program()], &[QUOTA, "--auto-disarm-nospace=false"]).await;
    compact_as_kubernetes(&cluster.client()).await;
    let [first, _] = fill(&cluster.client(), |_| BUSY.to_owned()).await;

    // A cluster without the flag shows how long it would take.
    let control = start("quota-control", vec![our_program()], &[QUOTA]).await;
    compact_as_kubernetes(&control.client()).await;
    fill(&control.client(), |_| BUSY.to_owned()).await;
    await_writes(&control.client()).await;

    assert!(has_revision(&cluster.client(), first).await);
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn the_history_is_not_compacted_beside_a_member_of_etcd_even_if_that_is_down() {
        let programs = vec![our_program(), our_program(), testkit::etcd_3_7("etcd")];
        let mut cluster = Cluster::plan_of("quota-mixed", programs, &[QUOTA]);
        // The file of etcd would otherwise reach the quota before that of the leader.
        cluster.members[2].flags(&["--quota-backend-bytes=100000000"]);
        cluster.start_all();
        cluster.make_leader(0).await;
        let client = cluster.members[0].client();
        compact_as_kubernetes(&client).await;

        let [first, _] = fill(&client, |_| BUSY.to_owned()).await;
        expect_no_compaction(&cluster, first, "a member runs etcd").await;

        cluster.kill_all_when_durable().await;
        cluster.members.iter_mut().for_each(testkit::Member::clear_log);
        (0..2).for_each(|number| cluster.members[number].start());
        cluster.any_logged("the reason", |line| line.contains("a member runs etcd")).await;
        assert!(has_revision(&cluster.client_of(&[0, 1]), first).await);
    }
}

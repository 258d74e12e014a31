//! `--initial-restore-from` and `--archive-exclusive`

use super::support::*;
use proto::etcdserverpb::MemberListRequest;
use std::fs;
use testkit::{Cluster, ELECTION, ELECTIONS, Member, http1, our_program, put, until};

/// Those of the Helm chart.
const FLAGS: [&str; 5] =
    ["--auto-rejoin", "--strict-first-start", "--auto-promote-learners", "--max-learners=6", "--archive-exclusive"];
const WAITING: &str = "waiting to restore";
const AWAITS_VOTERS: &str = "until all members of the restored cluster vote";
const BLOCKED: &str = "cannot complete the restore yet";
const USED: &str = "has run before";

/// An archive in which a key is `old` at the returned time, and `newest` in the end.
async fn source() -> (Archive, String) {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    put_stored(&client, &archiver, "key", "old").await;
    let time = moment().await;
    put_stored(&client, &archiver, "key", "newest").await;
    archiver.stop().await;
    (archive, time)
}

fn plan(size: u16, own: &Archive, flags: &[&str]) -> Cluster {
    let location = ["--archive-location", &own.location];
    Cluster::plan("initial-restore", size, &[&FLAGS[..], &ELECTIONS, &location, flags].concat())
}

/// Waits until all members vote, and checks their value of the key.
async fn expect_value(cluster: &Cluster, value: &str) {
    for member in &cluster.members {
        until("all members vote", async || {
            let listed = member.client().member_list(MemberListRequest { linearizable: true }).await.ok()?.members;
            (listed.len() == cluster.members.len() && listed.iter().all(|it| !it.is_learner)).then_some(())
        })
        .await;
        assert_eq!(keys_at(&member.client(), 0).await[0].value, value);
    }
}

/// Returns a directory that keeps the record of the restore from being written.
fn block_record(own: &Archive) -> String {
    let record = format!("{}/etcd-archive/restored", own.location);
    fs::create_dir_all(&record).unwrap();
    record
}

fn wipe(member: &mut Member) {
    member.crash();
    fs::remove_dir_all(&member.data).unwrap();
    member.clear_log();
}

async fn expect_refusal(member: &mut Member, reason: &str) {
    member.start();
    let stopped = member.ended().await;
    assert!(!stopped.status.success());
    assert!(stopped.tail(3).contains(reason), "{}", stopped.log);
    assert!(!member.data.join("member").exists());
}

#[tokio::test]
async fn neither_restarts_nor_lost_data_repeat_a_restore() {
    let ((source, time), own) = (source().await, Archive::new());
    let listing = source.list().await;
    // The archiver never works, so only the record of the restore is in the new location.
    let flags = ["--initial-restore-from", &source.location, "--initial-restore-time", &time, "--archive-args=--bad"];
    let mut cluster = plan(3, &own, &flags);
    cluster.members[..2].iter_mut().for_each(Member::start);
    cluster.members[0].logged(WAITING).await;
    cluster.start_all();
    expect_value(&cluster, "old").await;
    assert!(put(&cluster.client(), "key", "later").await > 1_000_000);
    assert_eq!(source.list().await, listing);

    // The first member returns empty while the others are down.
    wipe(&mut cluster.members[0]);
    cluster.crash_all();
    cluster.members[0].start();
    cluster.members[0].logged(WAITING).await;
    cluster.start_all();
    expect_value(&cluster, "later").await;

    cluster.members.iter_mut().for_each(wipe);
    cluster.members[1..].iter_mut().for_each(Member::start);
    expect_refusal(&mut cluster.members[0], &format!("--initial-restore-from={}", own.location)).await;
    cluster.members[0].logged(&format!("{} would be restored again", source.location)).await;
}

#[tokio::test]
async fn the_first_member_exits_if_the_list_has_grown() {
    let (source, own) = (Archive::new(), Archive::new());
    let mut cluster = plan(3, &own, &["--initial-restore-from", &source.location]);
    let shorter = cluster.members[..2].iter().map(|it| format!("{}=http://127.0.0.1:{}", it.name, it.peer_port));
    let shorter = format!("--initial-cluster={}", Vec::from_iter(shorter).join(","));
    cluster.members[0].arguments.push(shorter);
    cluster.members[1].start();
    expect_refusal(&mut cluster.members[0], "a longer --initial-cluster").await;
}

#[tokio::test]
async fn no_empty_cluster_begins_if_the_first_member_lacks_the_flag() {
    let ((source, _), own) = (source().await, Archive::new());
    let (mut cluster, flag) = (plan(3, &own, &[]), ["--initial-restore-from", &source.location]);
    for member in &mut cluster.members[1..] {
        member.flags(&flag);
    }
    cluster.start_all();
    cluster.members[1].logged("give --initial-restore-from to all members").await;
    wipe(&mut cluster.members[0]);
    cluster.members[0].flags(&flag);
    cluster.start_all();
    expect_value(&cluster, "newest").await;
}

#[tokio::test]
async fn an_interrupted_restore_continues() {
    let ((source, _), own) = (source().await, Archive::new());
    let mut cluster = plan(2, &own, &["--initial-restore-from", &source.location]);
    fs::create_dir_all(cluster.members[0].data.join("restore.partial/member")).unwrap();
    let record = block_record(&own);
    cluster.start_all();
    cluster.members[0].logged(BLOCKED).await;
    cluster.crash_all();
    fs::remove_dir(record).unwrap();
    fs::remove_dir_all(&source.location).unwrap();
    cluster.start_all();
    expect_value(&cluster, "newest").await;
}

#[tokio::test]
async fn no_member_serves_until_all_vote() {
    let ((source, _), own) = (source().await, Archive::new());
    let mut cluster = plan(3, &own, &["--initial-restore-from", &source.location]);
    let metrics = [6, 7].map(|number| cluster.ports.port(number));
    for (member, port) in cluster.members.iter_mut().zip(metrics) {
        member.flags(&[&format!("--listen-metrics-urls=http://127.0.0.1:{port}")]);
    }
    let expect_closed = async |cluster: &Cluster, number: usize, line: &str| {
        cluster.members[number].logged(line).await;
        let client = cluster.members[number].client().with_timeout(Some(ELECTION));
        assert!(client.kv().put("key", "early").await.is_err());
        assert_eq!(http1::get(metrics[number], "/readyz").await.status, 503);
    };
    let record = block_record(&own);
    cluster.start_all();
    expect_closed(&cluster, 0, BLOCKED).await;

    cluster.members[1..].iter_mut().for_each(Member::crash);
    fs::remove_dir(record).unwrap();
    expect_closed(&cluster, 0, AWAITS_VOTERS).await;

    cluster.members[0].crash();
    cluster.members[0].clear_log();
    cluster.members[..2].iter_mut().for_each(Member::start);
    expect_closed(&cluster, 0, "promoted a learner").await;
    expect_closed(&cluster, 1, AWAITS_VOTERS).await;

    // The kill drops the requests that wait at the client ports.
    cluster.crash_all();
    cluster.start_all();
    expect_value(&cluster, "newest").await;
}

#[tokio::test]
async fn a_later_change_of_the_size_delays_no_start() {
    let ((source, _), own) = (source().await, Archive::new());
    let mut cluster = plan(2, &own, &["--initial-restore-from", &source.location]);
    cluster.start_all();
    expect_value(&cluster, "newest").await;
    let (client, id, url) = (cluster.members[0].client(), cluster.id(1).await, cluster.members[1].peer_url());
    until("the member is removed", async || client.member_remove(id).await.ok()).await;
    cluster.members[1].crash();
    client.member_add_as_learner(vec![url]).await.unwrap();
    cluster.members[0].crash();
    cluster.members[0].start();
    until("it serves", async || client.kv().put("key", "later").await.ok()).await;
}

#[tokio::test]
async fn a_restore_that_is_not_possible_begins_nothing() {
    let ((source, _), own) = (source().await, Archive::new());
    for (flag, reason) in [
        ("--initial-restore-time=2999-01-01T00:00:00Z", "in the future"),
        (&format!("--archive-location={}", source.location), USED),
        (&format!("--archive-location={}/not/mounted", own.location), "cannot be read"),
        ("--initial-restore-identity-file=key", "add --recipient"),
        ("--strict-first-start=false", "needs --strict-first-start"),
    ] {
        let mut cluster = plan(1, &own, &["--initial-restore-from", &source.location, flag]);
        expect_refusal(&mut cluster.members[0], reason).await;
    }
}

#[tokio::test]
async fn a_cluster_with_data_ignores_the_restore() {
    let ((source, _), own) = (source().await, Archive::new());
    let mut cluster = plan(1, &own, &[]);
    cluster.start_all();
    cluster.leader().await;
    put(&cluster.client(), "key", "own").await;
    cluster.members[0].terminate().await;
    cluster.members[0].flags(&["--initial-restore-from", &source.location]);
    cluster.start_all();
    expect_value(&cluster, "own").await;
    cluster.members[0].logged("--initial-restore-from is ignored").await;
}

#[tokio::test]
async fn no_empty_cluster_begins_beside_an_exclusive_archive_of_any_id() {
    let (own, _) = source().await;
    for flag in ["--begin-anew", "--archive-exclusive=false"] {
        let mut cluster = plan(1, &own, &[]);
        expect_refusal(&mut cluster.members[0], USED).await;
        cluster.members[0].flags(&[flag]);
        cluster.start_all();
        cluster.leader().await;
    }
}

//! `--initial-restore-from` and `--archive-exclusive`

use super::support::*;
use proto::etcdserverpb::MemberListRequest;
use std::fs;
use testkit::{Cluster, ELECTIONS, Member, our_program, until};

/// Those of the Helm chart.
const FLAGS: [&str; 5] =
    ["--auto-rejoin", "--strict-first-start", "--auto-promote-learners", "--max-learners=6", "--archive-exclusive"];
const WAITING: &str = "waiting to restore";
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

fn wipe(member: &mut Member) {
    member.kill();
    fs::remove_dir_all(&member.data).unwrap();
    fs::remove_file(&member.log).unwrap();
}

async fn expect_refusal(member: &mut Member, reason: &str) {
    member.start();
    assert!(!member.ended().await.success());
    assert!(member.log_tail(3).contains(reason), "{}", member.output());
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
    cluster.kill_all();
    cluster.members[0].start();
    cluster.members[0].logged(WAITING).await;
    cluster.start_all();
    expect_value(&cluster, "later").await;

    cluster.members.iter_mut().for_each(wipe);
    cluster.members[1..].iter_mut().for_each(Member::start);
    expect_refusal(&mut cluster.members[0], USED).await;
}

#[tokio::test]
async fn an_interrupted_restore_continues() {
    let ((source, _), own) = (source().await, Archive::new());
    let mut cluster = plan(2, &own, &["--initial-restore-from", &source.location]);
    fs::create_dir_all(cluster.members[0].data.join("restore.partial/member")).unwrap();
    // The record cannot replace a directory.
    let record = format!("{}/etcd-archive/restored", own.location);
    fs::create_dir_all(&record).unwrap();
    cluster.start_all();
    cluster.members[0].logged("cannot complete the restore yet").await;
    cluster.kill_all();
    fs::remove_dir(record).unwrap();
    fs::remove_dir_all(&source.location).unwrap();
    cluster.start_all();
    expect_value(&cluster, "newest").await;
}

#[tokio::test]
async fn a_restore_that_is_not_possible_begins_nothing() {
    let ((source, _), own) = (source().await, Archive::new());
    for (flag, reason) in [
        ("--initial-restore-time=2999-01-01T00:00:00Z", "in the future"),
        (&format!("--archive-location={}", source.location), USED),
        (&format!("--archive-location={}/not/mounted", own.location), "cannot be read"),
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

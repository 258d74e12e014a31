//! An operator moves, replaces or deletes the files of a running member.

use crate::wal_dir::{restore, run_in, set_wal_dir, start_and_expect};
use testkit::{Cluster, put};

/// A running member with the key `first`, its data in `m1`, and its log in `wal/log` if `has_wal_dir`.
async fn running(has_wal_dir: bool) -> Cluster {
    let mut cluster = Cluster::plan("replaced-files", 1, &[]);
    assert!(cluster.members[0].data.ends_with("m1"));
    if has_wal_dir {
        set_wal_dir(&mut cluster.members[0], &cluster.directory.join("wal"));
    }
    start_and_expect(&mut cluster, &[]).await;
    put(&cluster.client(), "first", "").await;
    cluster
}

async fn exits(cluster: &mut Cluster, cause: &str) {
    let stopped = cluster.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(2));
    let output = stopped.log;
    let line = output.lines().rfind(|line| line.starts_with("etcd: ")).expect("a reason");
    assert!(line.contains(cause) && line.contains("aside"), "{cause}: {line}");
}

async fn logs(cluster: &Cluster, text: &str) {
    cluster.members[0].logged(text).await;
}

#[tokio::test]
async fn a_directory_that_is_restored_under_a_running_member_starts() {
    let mut cluster = running(false).await;
    run_in(&cluster, "cp -a m1 backup; mv m1 old; mkdir m1");
    logs(&cluster, "m1 was moved to").await;
    put(&cluster.client(), "second", "").await;
    let member = &cluster.members[0];
    restore(&cluster.directory.join("backup"), member, &member.data, None).expect("the backup is valid");
    exits(&mut cluster, "m1 was replaced by another directory").await;
    start_and_expect(&mut cluster, &["first"]).await;

    cluster.members[0].crash();
    run_in(&cluster, "mv m1 restored; mv old m1");
    start_and_expect(&mut cluster, &["first", "second"]).await;
}

#[tokio::test]
async fn a_move_can_be_undone_and_a_backup_of_hard_links_is_harmless() {
    let mut cluster = running(true).await;
    run_in(&cluster, "cp -al m1 links; cp -al wal wal-links; rm wal/log/owner; mv wal away");
    logs(&cluster, "log was moved to").await;
    put(&cluster.client(), "second", "").await;
    run_in(&cluster, "ln -s away wal");
    logs(&cluster, "is at its original path again").await;
    cluster.members[0].crash();
    start_and_expect(&mut cluster, &["first", "second"]).await;
}

#[tokio::test]
async fn a_member_exits_when_its_files_are_lost() {
    let cases = [
        (false, "rm -r m1", "was deleted"),
        (false, "rm -r m1/member", "was deleted"),
        (false, "rm m1/member/log/*", ".wal was deleted"),
        (false, "mv m1/member/log old; mv copy/member/log m1/member", "log was replaced by another directory"),
        (false, "mv copy/member/store/* m1/member/store", "was replaced while"),
        (false, "cp -a copy/. m1", "was overwritten"),
        (true, "rm -r m1", "was deleted"),
        (true, "rm -r wal", ".wal was deleted"),
        (true, "mv wal old; mkdir -p wal/log", "wal/log was replaced by another directory"),
    ];
    for (has_wal_dir, script, cause) in cases {
        let mut cluster = running(has_wal_dir).await;
        run_in(&cluster, "cp -a m1 copy");
        put(&cluster.client(), "second", "").await;
        run_in(&cluster, script);
        exits(&mut cluster, cause).await;
    }
}

//! Files that cannot be read are repaired. Files that may be the last copy of a write are refused or kept.

use super::support::{expect_refusal, expect_values, fill, flip};
use crate::migration::restore;
use crate::rejoin::{REJOIN, expect_voter};
use rustix::io::Errno;
use std::path::Path;
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, command, get_request, ours, put_request};

/// Runs a cluster with keys, copies the first member's directory to `copy`, and begins anew with the same ids.
async fn begin_twice(cluster: &mut Cluster, copy: &Path) {
    cluster.start_all();
    fill(cluster).await;
    cluster.kill_all_when_durable().await;
    damage::copy(&cluster.members[0].data, copy);
    cluster.members.iter().for_each(|member| damage::wipe(&member.data));
    cluster.start_all();
    fill(cluster).await;
}

/// How often it has rebuilt its store from its write-ahead log.
fn rebuilds(member: &Member) -> usize {
    std::fs::read_to_string(member.data.join("member/repairs")).unwrap().matches("\tstore-from-log\t").count()
}

fn folders(member: &Member) -> Vec<String> {
    let entries = std::fs::read_dir(member.data.join("member")).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| name.starts_with("damaged"));
    names.sort();
    names
}

#[tokio::test]
async fn a_log_of_another_cluster_is_refused() {
    let mut other = Cluster::start("copies-other", 1, &[]).await;
    fill(&other).await;
    other.kill_all_when_durable().await;
    let mut cluster = Cluster::plan("copies-foreign", 1, &[]);
    let (twin, own) = (cluster.directory.join("twin"), cluster.directory.join("own"));
    begin_twice(&mut cluster, &twin).await;
    let member = &mut cluster.members[0];
    member.kill_when_durable().await;
    damage::copy(&member.data, &own);
    for (source, part) in [(&other.members[0].data, "member/store"), (&twin, "member/store"), (&twin, "member/log")] {
        damage::copy(&source.join(part), &member.data.join(part));
        expect_refusal(member, &["have different histories", "do not delete this data"]).await;
        damage::copy(&own, &member.data);
    }
    member.start();
    expect_values(member).await;
}

#[tokio::test]
async fn only_redundant_folders_are_deleted_and_a_full_disk_names_the_others() {
    let mut cluster = Cluster::start("copies-folders", 1, &[]).await;
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    for round in 0..4 {
        member.terminate().await;
        if round == 1 {
            // Older builds write no such record.
            std::fs::remove_file(member.data.join("member/damaged/lineage")).unwrap();
        }
        flip(member, Log::Revisions, 10);
        member.start();
        expect_values(member).await;
    }
    assert_eq!(folders(member), ["damaged", "damaged.3", "damaged.4"]);

    member.terminate().await;
    flip(member, Log::Revisions, 10);
    member.slow_disk().fail_writes(&member.data.join("member/store"), Errno::NOSPC);
    expect_refusal(member, &["No space left", "has not deleted member/damaged, member/damaged.5,"]).await;
}

#[tokio::test]
async fn a_store_file_that_gives_eio_is_repaired_at_the_start_and_after_a_read() {
    let mut cluster = Cluster::start("copies-eio", 1, &[]).await;
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    let (disk, file) = (member.slow_disk(), damage::segments(&member.data, Log::Revisions).remove(0));
    disk.watch_reads();
    disk.fail_reads(&file, Errno::ACCESS);
    expect_refusal(member, &["Permission denied"]).await;

    disk.fail_reads(&file, Errno::IO);
    member.start();
    expect_values(member).await;
    assert_eq!(rebuilds(member), 1);

    // After a start, no value is in the member's memory.
    member.terminate().await;
    member.start();
    cluster.leader().await;
    let member = &mut cluster.members[0];
    disk.fail_reads(&file, Errno::IO);
    let client = member.client();
    let read = tokio::spawn(async move { client.range(get_request("k000")).await });
    let stopped = member.ended().await;
    read.abort();
    assert!(stopped.log.contains("Restart the member: it repairs the damage"));
    member.start();
    expect_values(member).await;
    assert_eq!(rebuilds(member), 2);
}

#[tokio::test]
async fn auto_rejoin_leaves_a_damaged_member_of_another_history_to_the_operator() {
    let mut cluster = Cluster::plan("copies-apart", 3, &REJOIN);
    let survivor = cluster.directory.join("survivor");
    begin_twice(&mut cluster, &survivor).await;
    let old = cluster.id(0).await;
    cluster.wait_for_membership().await;
    let member = &mut cluster.members[0];
    member.crash();
    damage::copy(&survivor, &member.data);
    damage::segments(&member.data, Log::WriteAhead).iter().for_each(|file| damage::cut(file, 0));
    expect_refusal(member, &["--auto-rejoin does not replace", "has another history", "etcdutl salvage"]).await;

    std::fs::rename(member.data.join("member"), member.data.join("lost")).unwrap();
    member.start();
    expect_voter(&cluster, 0, old).await;
}

#[tokio::test]
async fn auto_rejoin_does_not_undo_a_second_restore_of_the_same_backup() {
    let mut cluster = Cluster::start("copies-restore", 3, &REJOIN).await;
    fill(&cluster).await;
    let backup = cluster.directory.join("backup.db");
    let mut save = command::new(ours("etcdctl"));
    command::succeed(
        save.args(["--endpoints", &cluster.members[0].client_url(), "snapshot", "save"]).arg(&backup),
        b"",
    );
    cluster.crash_all();
    for number in 0..3 {
        std::fs::remove_dir_all(&cluster.members[number].data).unwrap();
        restore(&cluster, number, &backup);
    }
    cluster.start_all();
    cluster.make_leader(0).await;
    fill(&cluster).await;
    cluster.wait_for_membership().await;

    cluster.members[2].crash();
    std::fs::remove_dir_all(&cluster.members[2].data).unwrap();
    restore(&cluster, 2, &backup);
    cluster.members[2].start();
    cluster.members[2].logged("a member has another history").await;
    cluster.members[0].logged("history mismatch").await;

    // Damage does not let it rejoin either.
    let member = &mut cluster.members[2];
    member.crash();
    damage::segments(&member.data, Log::WriteAhead).iter().for_each(|file| damage::cut(file, 0));
    expect_refusal(member, &["a backup that was just restored", "stop all members"]).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_snapshot_of_etcd_leaves_a_copy_that_can_be_restored() {
        let programs = vec![testkit::etcd_3_5("etcd"), testkit::etcd_3_5("etcd"), testkit::our_program()];
        let mut cluster = Cluster::plan_of("copies-etcd", programs, &["--snapshot-count", "20"]);
        cluster.start_all();
        fill(&cluster).await;
        cluster.make_leader(0).await;
        cluster.members[2].terminate().await;
        let client = cluster.members[0].client();
        for _ in 0..60 {
            client.put(put_request("k000", "")).await.unwrap();
        }
        // After a restart, etcd has only the entries since its last snapshot. Either may lead then, so both must have
        // applied the puts. etcd 3.5.1 can lose an applied write if it is killed.
        cluster.wait_until_consistent().await;
        for etcd in cluster.members[..2].iter_mut().rev() {
            etcd.terminate().await;
        }
        cluster.start_all();
        cluster.members[2].logged("kept a copy of this member's data, because").await;
        cluster.wait_until_consistent().await;

        let mut single = Cluster::plan("copies-etcd-restored", 1, &[]);
        let member = &mut single.members[0];
        let mut etcdutl = command::new(ours("etcdutl"));
        etcdutl.args(["snapshot", "restore", "--skip-hash-check", "--data-dir"]).arg(&member.data);
        command::succeed(etcdutl.arg(cluster.members[2].data.join("member/before-snapshot/first.db")), b"");
        member.start();
        expect_values(member).await;
    }
}

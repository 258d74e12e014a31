//! A member that returns with an older disk image counts as one that has lost its data.

use std::path::PathBuf;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, Member, command, damage, ours, put_eventually};

const MARKER: &str = "member/rolled-back";
const ADVICE: &str = "A disk was rolled back";

fn image(member: &Member) -> PathBuf {
    member.data.with_extension("image")
}

fn take_image(member: &Member) {
    member.pause();
    damage::copy(&member.data, &image(member));
    member.signal(rustix::process::Signal::CONT);
}

fn roll_back(member: &mut Member) {
    member.crash();
    damage::copy(&image(member), &member.data);
    member.start();
}

/// Starts the cluster with m1 as the leader. The images have the key `old`, and all members have acknowledged `new`.
async fn with_images(mut cluster: Cluster) -> Cluster {
    cluster.start_all();
    cluster.make_leader(0).await;
    for member in &cluster.members {
        put_eventually(&member.client(), "old", "").await;
    }
    // The images must be equal. Otherwise a majority of older ones can overwrite entries that the newest has committed.
    cluster.wait_until_consistent().await;
    cluster.members.iter().for_each(take_image);
    for member in &cluster.members {
        put_eventually(&member.client(), "new", "").await;
        // This read follows the acknowledgement on the same stream.
        testkit::appears(&member.client(), "new").await;
    }
    cluster
}

async fn expect_exit(member: &mut Member, code: i32) {
    let stopped = member.ended().await;
    assert_eq!(stopped.status.code(), Some(code));
    // Other threads of a running member can still log after the reason.
    let output = stopped.log;
    let reason = output.lines().rfind(|line| !line.starts_with('{')).expect("a plain line");
    assert!(reason.contains("lacks entries that it has acknowledged") && reason.contains(ADVICE), "{reason}");
}

#[tokio::test]
async fn it_stays_out_without_the_leader_and_can_continue_as_the_last_copy() {
    let mut cluster = with_images(Cluster::plan("rollback-idle", 3, &[])).await;
    roll_back(&mut cluster.members[2]);
    expect_exit(&mut cluster.members[2], 2).await;

    cluster.crash_all();
    let member = &mut cluster.members[2];
    member.start();
    expect_exit(member, 1).await;
    let compared = command::run(command::new(ours("etcdutl")).arg("compare").arg(&member.data), b"");
    assert!(compared.status.success() && String::from_utf8_lossy(&compared.stderr).contains("was rolled back"));

    member.flags(&["--force-new-cluster"]);
    member.start();
    put_eventually(&member.client(), "forced", "").await;
    testkit::appears(&member.client(), "old").await;
    assert!(!member.data.join(MARKER).exists());
}

#[tokio::test]
async fn all_members_are_rolled_back_in_turn_and_start_without_their_markers() {
    let mut cluster = with_images(Cluster::plan("rollback-all", 3, &[])).await;
    for member in &mut cluster.members[1..] {
        roll_back(member);
        expect_exit(member, 2).await;
        std::fs::remove_file(member.data.join(MARKER)).expect("the marker exists");
    }
    cluster.members.iter_mut().for_each(|member| member.flags(&crate::SHORT));
    roll_back(&mut cluster.members[0]);
    cluster.start_all();
    put_eventually(&cluster.members[2].client(), "later", "").await;
    testkit::appears(&cluster.client(), "old").await;
    testkit::disappears(&cluster.client(), "new").await;
    cluster.wait_until_consistent().await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_leader_of_etcd_reveals_it_idle_and_under_load() {
        for etcd in [testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")] {
            let programs = vec![etcd.clone(), etcd, testkit::our_program()];
            let mut cluster = with_images(Cluster::plan_of("rollback-etcd", programs, &[])).await;
            roll_back(&mut cluster.members[2]);
            expect_exit(&mut cluster.members[2], 2).await;

            let load = Load::start(&cluster, "load", 2, &[0, 1]);
            load.wait_for_writes(20).await;
            roll_back(&mut cluster.members[2]);
            expect_exit(&mut cluster.members[2], 2).await;
            expect_all(&cluster.members[0].client(), "load", &load.stop().await).await;
        }
    }
}

//! Repairs in a cluster of three that need no snapshot.

use super::support::{expect_refusal, expect_values, fill, flip, rebuilds, repairs};
use crate::SHORT;
use testkit::Cluster;
use testkit::damage::{self, Log};

#[tokio::test]
async fn a_follower_repairs_each_log_from_the_other_and_keeps_its_id() {
    let mut cluster = Cluster::start("repair-follower", 3, &[]).await;
    fill(&cluster).await;
    let follower = cluster.others(cluster.leader().await)[0];
    let id = cluster.id(follower).await;
    for (log, count) in [(Log::Revisions, 1), (Log::WriteAhead, 2)] {
        let member = &mut cluster.members[follower];
        member.kill_when_durable().await;
        flip(member, log, 10);
        member.start();
        expect_values(member).await;
        assert_eq!(repairs(member, count).await.len(), count);
        assert_eq!(cluster.id(follower).await, id);
        cluster.wait_until_consistent().await;
    }
    let member = &mut cluster.members[follower];
    assert_eq!(repairs(member, 2).await, ["store-from-log", "wal"]);

    // An empty log has lost the vote.
    member.terminate().await;
    damage::segments(&member.data, Log::WriteAhead).iter().for_each(|file| damage::cut(file, 0));
    expect_refusal(member, &["--auto-rejoin", "`etcdctl member replace ", "`etcdutl salvage DIR…"]).await;
}

#[tokio::test]
async fn all_members_are_damaged_at_different_places() {
    let mut cluster = Cluster::start("repair-all", 3, &[]).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;
    for (member, (log, key)) in
        cluster.members.iter_mut().zip([(Log::Revisions, 5), (Log::WriteAhead, 10), (Log::Revisions, 15)])
    {
        flip(member, log, key);
        member.flags(&SHORT);
    }
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    for member in &mut cluster.members {
        expect_values(member).await;
        assert_eq!(repairs(member, 1).await.len(), 1);
    }

    // A repair also precedes a forced new cluster.
    cluster.kill_all_when_durable().await;
    flip(&cluster.members[0], Log::WriteAhead, 20);
    cluster.members[0].flags(&["--force-new-cluster"]);
    cluster.members[0].start();
    assert_eq!(cluster.leader().await, 0);
    expect_values(&mut cluster.members[0]).await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn either_of_two_volumes_may_return_empty_with_auto_rejoin() {
        let mut cluster = Cluster::plan("repair-volumes", 3, &crate::rejoin::REJOIN);
        for member in &mut cluster.members {
            member.arguments.push(format!("--wal-dir={}", member.data.with_extension("wal").display()));
        }
        cluster.start_all();
        fill(&cluster).await;
        let follower = cluster.others(cluster.leader().await)[0];
        let member = &mut cluster.members[follower];
        let (wal, unmounted) = (member.data.with_extension("wal"), member.data.with_extension("unmounted"));
        for (volume, count) in [(member.data.clone(), 1), (wal.clone(), 2)] {
            member.kill_when_durable().await;
            damage::copy(&wal, &unmounted);
            damage::wipe(&volume);
            member.start();
            expect_values(member).await;
            assert_eq!(rebuilds(member, count).await.len(), count);
        }
        assert_eq!(rebuilds(member, 2).await, ["store-from-log", "rejoin"]);

        // The log of the old id is mounted again, beside the store of its successor.
        member.terminate().await;
        damage::copy(&unmounted, &wal);
        member.start();
        expect_values(member).await;
        assert_eq!(rebuilds(member, 3).await, ["store-from-log", "rejoin", "rejoin"]);
    }
}

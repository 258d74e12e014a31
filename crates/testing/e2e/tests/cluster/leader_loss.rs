//! The leader is killed while clients write. A new leader is elected without an election timeout, and no acknowledged
//! write is lost.

use std::time::{Duration, Instant};
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS, put_request};

/// The number of leaders killed in turn.
const KILLS: usize = 5;

/// Returns the time from each kill to the next leader.
async fn kill_leaders() -> Vec<Duration> {
    let mut cluster = Cluster::start("leader-loss", 3, &ELECTIONS).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    let mut took = Vec::new();
    for _ in 0..KILLS {
        load.wait_for_writes(50).await;
        let lost = cluster.leader().await;
        let lost_id = cluster.id(lost).await;
        cluster.members[lost].crash();
        let killed = Instant::now();
        testkit::until("a survivor reports a new leader", async || {
            for other in cluster.others(lost) {
                let status = cluster.members[other].status().await?;
                if status.leader != 0 && status.leader != lost_id {
                    return Some(());
                }
            }
            None
        })
        .await;
        took.push(killed.elapsed());
        load.wait_for_writes(20).await;
        cluster.members[lost].start();
        cluster.leader().await;
    }
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    took
}

#[tokio::test]
async fn killing_the_leader_loses_no_acknowledged_write() {
    kill_leaders().await;
}

/// Kills member 0 as the leader of followers whose election timeout is 50 s.
async fn kill_before_long_timeout(title: &str, flags: &[&str]) -> (Cluster, u64) {
    let mut cluster = Cluster::plan(title, 3, flags);
    // Only member 0 campaigns at the start. Without pre-vote, it could otherwise depose a rival whose log is longer,
    // and nobody would win before the long timeout.
    let follower = ["--election-timeout", "50000", "--initial-election-tick-advance=false"];
    cluster.members[1..].iter_mut().for_each(|member| member.flags(&follower));
    cluster.start_all();
    cluster.make_leader(0).await;
    let leader = cluster.id(0).await;
    let name = format!("{leader:x}");
    let texts = ["established TCP streaming connection", &name, "stream-reader-type"];
    for member in &cluster.members[1..] {
        member.log.line_where("a stream from the leader", |line| texts.iter().all(|text| line.contains(text))).await;
    }
    cluster.members[0].crash();
    (cluster, leader)
}

#[tokio::test]
async fn a_killed_leader_is_replaced_before_the_election_timeout() {
    let (cluster, _) = kill_before_long_timeout("fast-election", &[]).await;
    let client = cluster.members[1].client().with_timeout(Some(Duration::from_secs(30)));
    client.put(put_request("key", "")).await.expect("the put succeeds");
}

#[tokio::test]
async fn without_pre_vote_the_followers_wait_for_the_election_timeout() {
    let (cluster, leader) = kill_before_long_timeout("no-fast-election", &["--pre-vote=false"]).await;
    let client = cluster.members[1].client().with_timeout(Some(Duration::from_millis(300)));
    client.put(put_request("key", "")).await.expect_err("there is no leader");
    for follower in &cluster.members[1..] {
        assert_eq!(follower.status().await.expect("the follower serves").leader, leader);
    }
}

#[cfg(feature = "all")]
mod timed {
    use super::*;
    use testkit::{ELECTION, POLL};

    #[tokio::test]
    async fn a_new_leader_within_a_quarter_of_a_second() {
        let mut took = kill_leaders().await;
        println!("from the kill to another leader: {took:?}");
        took.sort_unstable();
        testkit::assert_in_time("the median election", took[KILLS / 2], Duration::from_millis(250) + POLL);
        testkit::assert_in_time("the slowest election", took[KILLS - 1], 2 * ELECTION);
    }
}

//! The leader is killed while clients write. A new leader is elected within two election timeouts, and no acknowledged
//! write is lost.

use std::time::{Duration, Instant};
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS};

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
        cluster.members[lost].kill();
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

mod timed {
    use super::*;
    use testkit::{ELECTION, POLL};

    /// A follower campaigns after a random silence of one to two election timeouts, in whole ticks, so the first of
    /// several does so within two. This is the additional time for pre-vote and vote (two round trips)
    /// and for the status request that sees the result.
    const ROUND_TRIPS: Duration = Duration::from_millis(50);

    #[tokio::test]
    async fn a_new_leader_within_two_election_timeouts() {
        let mut took = kill_leaders().await;
        println!("from the kill to another leader: {took:?}");
        let bound = 2 * ELECTION + ROUND_TRIPS + POLL;
        took.sort_unstable();
        testkit::assert_in_time("the median election", took[KILLS / 2], bound);
        // Two candidates in the same tick split the vote. That is rare, and may cost one more election.
        testkit::assert_in_time("the slowest election", took[KILLS - 1], 2 * bound);
    }
}

//! Graceful shutdown: leadership is transferred, nothing is lost, and the exit status shows the signal.

use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::time::{Duration, Instant};
use testkit::load::{self, Load};
use testkit::{Cluster, ELECTIONS, Stopped};

/// Stops three leaders in turn. Returns the longest time from a signal to the next leader.
async fn stop_leaders() -> Duration {
    let mut cluster = Cluster::start("hand-over", 3, &[]).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    let mut slowest = Duration::ZERO;
    for _ in 0..3 {
        load.wait_for_writes(50).await;
        let leader = cluster.leader().await;
        let id = cluster.id(leader).await;
        let followers: Vec<_> = cluster.others(leader).iter().map(|&other| cluster.members[other].client()).collect();
        cluster.members[leader].signal(Signal::TERM);
        let asked = Instant::now();
        let is_succeeded = async |follower: usize| {
            followers[follower].status().await.is_ok_and(|status| status.leader != 0 && status.leader != id)
        };
        let succession = async {
            testkit::until("another member leads", async || is_succeeded(0).await.then_some(())).await;
            asked.elapsed()
        };
        let exit = async {
            let stopped = cluster.members[leader].ended().await;
            // Without a transfer, the followers would wait for an election timeout.
            assert!(is_succeeded(0).await || is_succeeded(1).await, "the leader has exited without a successor");
            stopped
        };
        let (took, Stopped { status, log, .. }) = tokio::join!(succession, exit);
        slowest = slowest.max(took);
        assert_eq!(status.signal(), Some(15), "{status}");
        assert!(!log.contains("failed to transfer leadership"));
        cluster.members[leader].start();
        cluster.leader().await;
    }
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    slowest
}

#[tokio::test]
async fn a_leader_transfers_leadership_on_shutdown() {
    stop_leaders().await;
}

#[tokio::test]
async fn a_shutdown_of_all_members_loses_nothing() {
    let mut cluster = Cluster::start("stop-all", 3, &ELECTIONS).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(200).await;
    for member in &cluster.members {
        member.signal(Signal::INT);
    }
    for member in &mut cluster.members {
        assert_eq!(member.ended().await.status.signal(), Some(2));
    }
    let acknowledged = load.stop().await;
    cluster.start_all();
    cluster.leader().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn the_transfer_needs_no_election_timeout() {
        testkit::assert_in_time("another leader", stop_leaders().await, Duration::from_millis(500));
    }

    /// A stopping member finishes the requests that it has started and rejects the rest, which clients retry. A put
    /// that was applied twice would have a later revision than its response.
    ///
    /// Only followers are stopped: proposals forwarded to a stopping leader are a separate case.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn graceful_shutdown_neither_fails_nor_duplicates_puts() {
        const CLIENTS: usize = 3;
        const WRITERS: usize = 8;
        const STOPS: usize = 6;
        let mut cluster = Cluster::start("no-put-fails", 3, &[]).await;
        // Writers of one client share its connections.
        let clients = (0..CLIENTS).flat_map(|_| vec![cluster.client(); WRITERS]);
        let writers = Load::through(clients, "load", Duration::ZERO);
        for round in 0..STOPS {
            writers.wait_for_writes(500).await;
            let leader = cluster.leader().await;
            let chosen = cluster.others(leader)[round % 2];
            cluster.members[chosen].signal(Signal::TERM);
            assert_eq!(cluster.members[chosen].ended().await.status.signal(), Some(15));
            cluster.members[chosen].start();
            cluster.leader().await;
        }

        let (acknowledged, errors) = writers.stop_with_errors().await;
        assert_eq!(errors, [""; 0]);
        load::expect_all(&cluster.client(), "load", &acknowledged).await;
        cluster.wait_until_consistent().await;
    }
}

//! Keys live as long as their lease on every member, whichever member receives the renewals.

use futures_util::future::join_all;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, RangeRequest};
use quorate_client::{Client, Error};
use rustix::process::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use testkit::{Cluster, ELECTIONS, put_leased, until};

/// The shortest TTL in a cluster with a stable leader, in seconds.
const TTL: i64 = 8;
/// The allowance for the difference between the clocks of the test and of the leader.
const SLACK: Duration = Duration::from_millis(500);

fn seconds(ttl: i64) -> Duration {
    Duration::from_secs(ttl.unsigned_abs())
}

async fn grant(client: &Client, id: i64, ttl: i64) {
    let granted = client.lease_grant(LeaseGrantRequest { id, ttl }).await.expect("a lease");
    assert_eq!((granted.id, granted.ttl), (id, ttl));
}

/// Counts the keys under `prefix` in this member's local state.
async fn count_local(client: &Client, prefix: &str) -> i64 {
    let range = RangeRequest {
        key: prefix.to_owned().into(),
        range_end: quorate_client::range::prefix_end(prefix.as_bytes()),
        serializable: true,
        count_only: true,
        ..RangeRequest::default()
    };
    client.range(range).await.expect("a count").count
}

/// Lets three leases expire and renews a fourth. Returns the time from the last grant to the expiry.
async fn expire_and_renew() -> Duration {
    let cluster = Cluster::start("lease-expires", 3, &[]).await;
    let clients: Vec<Client> = cluster.members.iter().map(|member| member.client()).collect();
    let leader = cluster.leader().await;
    let [one, other] = cluster.others(leader)[..] else { panic!("three members") };
    let asked = Instant::now();
    for (number, client) in clients.iter().enumerate() {
        grant(client, 100 + number as i64, TTL).await;
        put_leased(client, &format!("ends/{number}"), "", 100 + number as i64).await;
    }
    grant(&clients[one], 7, TTL).await;
    put_leased(&clients[other], "kept/a", "", 7).await;
    put_leased(&clients[leader], "kept/b", "", 7).await;

    let granted = Instant::now();
    let kept = clients[other].clone();
    let renewer = tokio::spawn(async move {
        let mut keep_alive = kept.lease_keep_alive(7);
        while granted.elapsed() < seconds(TTL + 2) {
            let renewed = testkit::in_time("a response", keep_alive.recv()).await;
            let renewed = renewed.expect("the renewal succeeds").expect("it exists");
            assert_eq!((renewed.id, renewed.ttl), (7, TTL));
        }
    });
    for client in &clients {
        testkit::keys_below(client, "ends/", 0).await;
    }
    assert!(asked.elapsed() >= seconds(TTL) - SLACK, "a lease of {TTL} s expired after {:?}", asked.elapsed());
    let took = granted.elapsed();
    renewer.await.expect("all renewals succeed");
    for (number, client) in clients.iter().enumerate() {
        assert_eq!(count_local(client, "kept/").await, 2, "through member {number}");
        let request = LeaseTimeToLiveRequest { id: 7, keys: true };
        let left = client.lease_time_to_live(request).await.expect("the remaining TTL");
        assert!((0..=TTL).contains(&left.ttl) && left.granted_ttl == TTL, "{left:?}");
        assert_eq!(left.keys, ["kept/a", "kept/b"]);
        // The list is updated after the keys are deleted.
        let listed = async || (client.lease_list().await.expect("a list").leases.len() == 1).then_some(());
        testkit::until("only the renewed lease is listed", listed).await;
    }

    // Renewing an unknown lease returns "not found".
    let unknown = clients[one].lease_keep_alive_once(99).await.expect_err("no such lease");
    assert!(
        matches!(&unknown, Error::Status(status) if status.message.contains("requested lease not found")),
        "{unknown}"
    );
    let left =
        clients[one].lease_time_to_live(LeaseTimeToLiveRequest { id: 99, keys: false }).await.expect("a response");
    assert_eq!(left.ttl, -1);

    clients[other].lease_revoke(7).await.expect("a revocation");
    assert_eq!(count_local(&clients[other], "kept/").await, 0, "the keys are deleted before the response");
    cluster.wait_until_consistent().await;
    took
}

#[tokio::test]
async fn expires_everywhere_and_is_renewed_through_a_follower() {
    expire_and_renew().await;
}

/// Kills the leader and renews a lease at the next one. Returns the time from the grant to the expiry.
async fn expire_at_the_next_leader(ttl: i64) -> Duration {
    let mut cluster = Cluster::start("lease-leader", 3, &ELECTIONS).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let client = cluster.client_of(&others);
    grant(&client, 5, ttl).await;
    put_leased(&client, "leased/key", "", 5).await;
    let granted = Instant::now();
    cluster.members[leader].crash();
    let renewed = client.lease_keep_alive_once(5).await.expect("the next leader renews it");
    assert_eq!(renewed.ttl, ttl);
    // The first renewal included an election. The TTL is measured from before a second one.
    let kept = Instant::now();
    client.lease_keep_alive_once(5).await.expect("a renewal");
    testkit::keys_below(&client, "leased/", 0).await;
    assert!(
        kept.elapsed() >= seconds(ttl) - SLACK,
        "a lease of {ttl} s expired {:?} after its renewal",
        kept.elapsed()
    );
    let took = granted.elapsed();
    // The old leader applies the expiry after its restart.
    cluster.members[leader].start();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    assert_eq!(count_local(&cluster.members[leader].client(), "leased/").await, 0);
    took
}

/// After a leader change, the lease gets its full TTL again and then expires.
#[tokio::test]
async fn outlives_its_leader() {
    expire_at_the_next_leader(5).await;
}

/// A leader is paused with renewals in flight, and the lease is renewed at the next leader. When the old leader
/// resumes, its own deadline has passed. It must not report the lease as expired.
#[tokio::test]
async fn a_paused_leader_does_not_report_a_renewed_lease_as_expired() {
    let cluster = Cluster::start("lease-stopped-leader", 3, &ELECTIONS).await;
    let leader = cluster.leader().await;
    let kept = cluster.client_of(&cluster.others(leader));
    let stopped = cluster.client_of(&[leader]);
    grant(&kept, 9, 4).await;
    let is_resumed = Arc::new(AtomicBool::new(false));
    let renewals = (0..16).map(|_| {
        let (stopped, is_resumed) = (stopped.clone(), is_resumed.clone());
        tokio::spawn(async move {
            loop {
                let renewed = stopped.lease_keep_alive_once(9).await;
                if renewed.is_err() || is_resumed.load(Ordering::Relaxed) {
                    return renewed;
                }
            }
        })
    });
    let renewals = futures_util::future::join_all(renewals);
    kept.lease_keep_alive_once(9).await.expect("renewed through a follower");
    cluster.members[leader].pause();
    let is_renewed = tokio::sync::Notify::new();
    let resume = async {
        // Longer than the TTL, and shorter than the request timeout.
        tokio::join!(tokio::time::sleep(seconds(6)), is_renewed.notified());
        is_resumed.store(true, Ordering::Relaxed);
        cluster.members[leader].signal(Signal::CONT);
        renewals.await
    };
    let keep_alive = async {
        loop {
            assert_eq!(kept.lease_keep_alive_once(9).await.expect("the next leader renews it").ttl, 4);
            is_renewed.notify_one();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let renewals = tokio::select! {
        renewals = testkit::in_time("the renewals at the old leader", resume) => renewals,
        never = keep_alive => never,
    };
    for renewal in renewals {
        match renewal.expect("no panic") {
            // A round that outlasts the election timeout is deducted from the TTL (decision 007).
            Ok(renewed) => assert!((1..=4).contains(&renewed.ttl), "{renewed:?}"),
            Err(error) => assert!(!error.to_string().contains("not found"), "the lease still exists: {error}"),
        }
    }
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn expires_soon_after_its_ttl() {
        testkit::assert_in_time("the expiry", expire_and_renew().await, seconds(TTL + 3));
    }

    #[tokio::test]
    async fn expires_soon_after_a_change_of_leader() {
        testkit::assert_in_time("the expiry", expire_at_the_next_leader(3).await, seconds(12));
    }
}

/// Such lists are built on the blocking pool, in the leader and in a follower.
#[tokio::test]
async fn long_lists_of_leases_and_keys_are_complete() {
    let cluster = Cluster::start("lease-lists", 3, &[]).await;
    let leader = cluster.leader().await;
    let client = cluster.members[leader].client();
    let (ids, key): (Vec<i64>, _) = ((1..=5_000).collect(), |id| format!("a/key/of/the/first/lease/{id:05}"));
    for ids in ids.chunks(500) {
        join_all(ids.iter().map(|id| grant(&client, *id, 600))).await;
        join_all(ids.iter().map(async |id| put_leased(&client, &key(*id), "", 1).await)).await;
    }
    for member in [leader, cluster.others(leader)[0]] {
        let client = cluster.members[member].client();
        let found = client.lease_time_to_live(LeaseTimeToLiveRequest { id: 1, keys: true }).await.expect("the keys");
        assert!(found.keys.iter().cloned().eq(ids.iter().map(|id| key(*id))), "{} keys", found.keys.len());
        // The list is local, and a follower may lag.
        let complete =
            async || Some(client.lease_list().await.expect("a list").leases).filter(|all| all.len() >= 5_000);
        let mut listed: Vec<i64> = until("all leases are listed", complete).await.iter().map(|of| of.id).collect();
        listed.sort_unstable();
        assert_eq!(listed, ids);
    }
}

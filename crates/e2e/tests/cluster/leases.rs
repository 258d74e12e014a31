//! Keys live as long as their lease on every member, whichever member receives the renewals.

use testkit::{Cluster, TIMEOUT};
use client::{Client, Error};
use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest};
use rustix::process::Signal;
use std::time::{Duration, Instant};

async fn grant(client: &Client, id: i64, ttl: i64) {
    let granted = client.lease_grant(LeaseGrantRequest { id, ttl }).await.expect("a lease");
    assert_eq!((granted.id, granted.ttl), (id, ttl));
}

async fn put(client: &Client, key: &str, lease: i64) {
    let put = PutRequest { key: key.to_owned().into(), lease, ..PutRequest::default() };
    client.put(put).await.expect("a put");
}

/// Counts the keys under `prefix` in this member's local state.
async fn count_local(client: &Client, prefix: &str) -> i64 {
    let range = RangeRequest {
        key: prefix.to_owned().into(),
        range_end: client::range::prefix_end(prefix.as_bytes()),
        serializable: true,
        count_only: true,
        ..RangeRequest::default()
    };
    client.range(range).await.expect("a count").count
}

#[tokio::test]
async fn expires_everywhere_and_is_renewed_through_a_follower() {
    let cluster = Cluster::start("lease-expires", 3, &[]).await;
    let clients: Vec<Client> = cluster.members.iter().map(|member| member.client()).collect();
    let leader = cluster.leader().await;
    let [one, other] = cluster.others(leader)[..] else { panic!("three members") };
    let asked = Instant::now();
    for (number, client) in clients.iter().enumerate() {
        grant(client, 100 + number as i64, 5).await;
        put(client, &format!("ends/{number}"), 100 + number as i64).await;
    }
    grant(&clients[one], 7, 5).await;
    put(&clients[other], "kept/a", 7).await;
    put(&clients[leader], "kept/b", 7).await;

    let granted = Instant::now();
    let kept = clients[other].clone();
    let renewer = tokio::spawn(async move {
        let mut keep_alive = kept.lease_keep_alive(7);
        while granted.elapsed() < Duration::from_secs(8) {
            let renewed = tokio::time::timeout(TIMEOUT, keep_alive.next()).await.expect("in time");
            let renewed = renewed.expect("the renewal succeeds").expect("it exists");
            assert_eq!((renewed.id, renewed.ttl), (7, 5));
        }
    });
    for client in &clients {
        testkit::keys_below(client, "ends/", 0).await;
    }
    assert!(asked.elapsed() >= Duration::from_millis(4_500), "a lease of 5 s expired after {:?}", asked.elapsed());
    testkit::assert_in_time("the expiry", granted.elapsed(), Duration::from_secs(8));
    renewer.await.expect("all renewals succeed");
    for (number, client) in clients.iter().enumerate() {
        assert_eq!(count_local(client, "kept/").await, 2, "through member {number}");
        let request = LeaseTimeToLiveRequest { id: 7, keys: true };
        let left = client.lease_time_to_live(request).await.expect("the remaining TTL");
        assert!((0..=5).contains(&left.ttl) && left.granted_ttl == 5, "{left:?}");
        assert_eq!(left.keys, ["kept/a", "kept/b"]);
        assert_eq!(client.lease_list().await.expect("a list").leases.len(), 1);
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
}

/// After a leader change, the lease gets its full TTL again and then expires.
#[tokio::test]
async fn outlives_its_leader() {
    let mut cluster = Cluster::start("lease-leader", 3, &[]).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let client = cluster.client_of(&others);
    grant(&client, 5, 3).await;
    put(&client, "leased/key", 5).await;
    let granted = Instant::now();
    cluster.members[leader].kill();
    let renewed = client.lease_keep_alive_once(5).await.expect("the next leader renews it");
    assert_eq!(renewed.ttl, 3);
    // The first renewal included an election. The TTL is measured from before a second one.
    let kept = Instant::now();
    client.lease_keep_alive_once(5).await.expect("a renewal");
    testkit::keys_below(&client, "leased/", 0).await;
    assert!(
        kept.elapsed() >= Duration::from_millis(2_500),
        "a lease of 3 s expired {:?} after it was renewed",
        kept.elapsed()
    );
    testkit::assert_in_time("the expiry", granted.elapsed(), Duration::from_secs(12));
    // The old leader applies the expiry after its restart.
    cluster.members[leader].start();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    assert_eq!(count_local(&cluster.members[leader].client(), "leased/").await, 0);
}

/// A leader is paused with renewals in flight, and the lease is renewed at the next leader. When the old leader
/// resumes, its own deadline has passed. It must not report the lease as expired.
#[tokio::test]
async fn a_paused_leader_does_not_report_a_renewed_lease_as_expired() {
    let cluster = Cluster::start("lease-stopped-leader", 3, &[]).await;
    let leader = cluster.leader().await;
    let kept = cluster.client_of(&cluster.others(leader));
    let stopped = cluster.client_of(&[leader]);
    grant(&kept, 9, 3).await;
    let renewals: Vec<_> = (0..16)
        .map(|_| {
            let stopped = stopped.clone();
            tokio::spawn(async move {
                // Renews in a loop until a request spans the pause.
                loop {
                    let asked = Instant::now();
                    let renewed = stopped.lease_keep_alive_once(9).await;
                    if renewed.is_err() || asked.elapsed() > Duration::from_secs(2) {
                        return renewed;
                    }
                }
            })
        })
        .collect();
    kept.lease_keep_alive_once(9).await.expect("renewed through a follower");
    cluster.members[leader].pause();
    let since = Instant::now();
    let mut keep_alive = kept.lease_keep_alive(9);
    while since.elapsed() < Duration::from_secs(5) {
        let renewed = tokio::time::timeout(TIMEOUT, keep_alive.next()).await.expect("in time");
        assert_eq!(renewed.expect("the renewal succeeds").expect("it exists").ttl, 3);
    }
    cluster.members[leader].signal(Signal::CONT);
    for renewal in renewals {
        match renewal.await.expect("no panic") {
            Ok(renewed) => assert_eq!(renewed.ttl, 3),
            Err(error) => assert!(!error.to_string().contains("not found"), "the lease still exists: {error}"),
        }
    }
}

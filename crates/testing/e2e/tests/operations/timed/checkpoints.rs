//! A lease's remaining TTL and its renewals survive a leader change.
//!
//! Quorate's members are the example `checkpointing_member`.

use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest};
use quorate_client::Client;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use testkit::{Cluster, get_request};

/// An election extends every lease, so it must be short beside the TTL.
const TIMING: [&str; 2] = ["--election-timeout", "500"];
/// The TTL of all leases, in seconds.
const TTL: u64 = 12;

fn ours() -> PathBuf {
    let program = testkit::ours("examples/checkpointing_member");
    assert!(
        program.is_file(),
        "{} is missing: run `cargo build --features all --example checkpointing_member`",
        program.display()
    );
    program
}

/// Plans a cluster with lease checkpoints enabled.
fn plan(title: &str, programs: Vec<PathBuf>) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, &TIMING);
    for member in &mut cluster.members {
        if member.program == ours() {
            member.flags(&["--feature-gates", "LeaseCheckpoint=true"]);
        } else {
            member.flags(&["--experimental-enable-lease-checkpoint"]);
        }
    }
    cluster
}

fn key(id: i64) -> String {
    format!("leased/{id}")
}

async fn grant_with_key(client: &Client, id: i64) {
    client.lease_grant(LeaseGrantRequest { id, ttl: TTL as i64 }).await.expect("a lease");
    let put = PutRequest { key: key(id).into(), lease: id, ..PutRequest::default() };
    client.put(put).await.expect("a put");
}

async fn exists(client: &Client, id: i64) -> bool {
    let range = get_request(key(id));
    client.range(range).await.expect("a range").count == 1
}

async fn remaining_ttl(client: &Client, id: i64) -> i64 {
    client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await.expect("a response").ttl
}

/// Grants two leases. After eight of their twelve seconds, renews one and kills the leader. The other must expire at
/// its original deadline, and the renewed one a full TTL after the renewal. Returns the cluster.
async fn outlive_the_leader(mut cluster: Cluster, leader: usize) -> Cluster {
    let others = cluster.others(leader);
    let client = cluster.client_of(&others);
    let granted = Instant::now();
    grant_with_key(&client, 1).await;
    grant_with_key(&client, 2).await;
    testkit::until("two thirds of the TTL have passed", async || (remaining_ttl(&client, 1).await <= 4).then_some(()))
        .await;
    // The lease has been checkpointed by now, so the renewal must clear the checkpoint.
    let asked = Instant::now();
    let renewed = client.lease_keep_alive_once(2).await.expect("the renewal succeeds");
    assert_eq!(renewed.ttl, TTL as i64);
    cluster.members[leader].crash();

    testkit::disappears(&client, &key(1)).await;
    let lifetime = granted.elapsed();
    assert!(
        lifetime >= Duration::from_secs(TTL) - Duration::from_millis(50),
        "the lease expired early, after {lifetime:?}"
    );
    // Without the checkpoint, it would last 8 + 12 seconds.
    testkit::assert_in_time("the expiry at the checkpointed TTL", lifetime, Duration::from_secs(TTL + 5));
    assert!(exists(&client, 2).await, "the renewed lease still exists");
    testkit::disappears(&client, &key(2)).await;
    let lifetime = asked.elapsed();
    assert!(
        lifetime >= Duration::from_secs(TTL) - Duration::from_millis(50),
        "the lease expired early, {lifetime:?} after its renewal"
    );
    cluster.members[leader].start();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
    cluster
}

#[tokio::test]
async fn the_remaining_ttl_survives_a_leader_change() {
    let mut cluster = plan("checkpoints", vec![ours(); 3]);
    cluster.start_all();
    let leader = cluster.leader().await;
    let mut cluster = outlive_the_leader(cluster, leader).await;

    // Checkpoints are in the store, so they also survive a restart of all members.
    let client = cluster.client();
    let granted = Instant::now();
    grant_with_key(&client, 3).await;
    testkit::until("two thirds of the TTL have passed", async || (remaining_ttl(&client, 3).await <= 4).then_some(()))
        .await;
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    testkit::disappears(&client, &key(3)).await;
    let lifetime = granted.elapsed();
    assert!(
        lifetime >= Duration::from_secs(TTL) - Duration::from_millis(50),
        "the lease expired early, after {lifetime:?}"
    );
    testkit::assert_in_time("the expiry at the checkpointed TTL", lifetime, Duration::from_secs(TTL + 6));
}

/// etcd 3.5.1 honours Quorate's checkpoints, and all members stay consistent.
#[tokio::test]
async fn with_real_etcd() {
    let real = testkit::etcd_3_5("etcd");
    let mut cluster = plan("checkpoints-mixed", vec![real.clone(), real, ours()]);
    cluster.start_all();
    cluster.make_leader(2).await;
    outlive_the_leader(cluster, 2).await;
}

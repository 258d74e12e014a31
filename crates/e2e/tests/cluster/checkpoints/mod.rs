//! A lease's remaining TTL and its renewals survive a leader change.
//!
//! With `--as-member`, this test program runs a member that checkpoints every second. No flag can change the default of
//! five minutes.


use client::Client;
use etcd::flags::{self, Action};
use testkit::Cluster;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const AS_MEMBER: &str = "--as-member";
const INTERVAL: Duration = Duration::from_secs(1);
/// The TTL of all leases, in seconds.
const TTL: u64 = 12;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == AS_MEMBER) {
        return run_member(&arguments[1..]);
    }
    let wanted = |name: &str| arguments.iter().all(|word| word.starts_with('-') || name.contains(word));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(async {
        if wanted("the_remaining_ttl_survives_a_leader_change") {
            the_remaining_ttl_survives_a_leader_change().await;
        }
        #[cfg(feature = "real-etcd")]
        if wanted("with_real_etcd") {
            with_real_etcd().await;
        }
    });
    ExitCode::SUCCESS
}

/// Runs the member that the flags describe, with a shorter checkpoint interval.
fn run_member(arguments: &[String]) -> ExitCode {
    let Ok(Action::Run(mut config, _)) = flags::parse(arguments, &[]) else { return ExitCode::from(2) };
    assert!(config.lease_checkpoint_interval.is_some(), "the gate is on");
    config.lease_checkpoint_interval = Some(INTERVAL);
    etcd::logging::install(config.log);
    ExitCode::from(etcd::serve::main(&config) as u8)
}

/// Plans a cluster with lease checkpoints enabled.
fn plan(title: &str, programs: Vec<PathBuf>) -> Cluster {
    let this_program = std::env::current_exe().expect("this program has a name");
    let mut cluster = Cluster::plan_of(title, programs, &[]);
    for member in &mut cluster.members {
        if member.program == this_program {
            member.arguments.insert(0, AS_MEMBER.to_owned());
            member.flags(&["--feature-gates", "LeaseCheckpoint=true"]);
        } else {
            member.flags(&["--experimental-enable-lease-checkpoint"]);
        }
    }
    cluster
}

fn this_program() -> PathBuf {
    std::env::current_exe().expect("this program has a name")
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
    let range = RangeRequest { key: key(id).into(), ..RangeRequest::default() };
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
    cluster.members[leader].kill();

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

async fn the_remaining_ttl_survives_a_leader_change() {
    let mut cluster = plan("checkpoints", vec![this_program(), this_program(), this_program()]);
    cluster.start_all();
    let leader = cluster.leader().await;
    let mut cluster = outlive_the_leader(cluster, leader).await;

    // Checkpoints are in the store, so they also survive a restart of all members.
    let client = cluster.client();
    let granted = Instant::now();
    grant_with_key(&client, 3).await;
    testkit::until("two thirds of the TTL have passed", async || (remaining_ttl(&client, 3).await <= 4).then_some(()))
        .await;
    cluster.kill_all();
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
#[cfg(feature = "real-etcd")]
async fn with_real_etcd() {
    let real = testkit::etcd_3_5("etcd");
    let mut cluster = plan("checkpoints-mixed", vec![real.clone(), real, this_program()]);
    cluster.start_all();
    cluster.make_leader(2).await;
    outlive_the_leader(cluster, 2).await;
}

//! The load whose responses are only counted: leases, compactions, backups and short-lived clients.

use super::cluster::{Cluster, revision};
use super::informer::watch_request;
use super::keys::{EVENTS, REGISTRY, value};
use super::plan::{TIMEOUT, every};
use anyhow::Result;
use proto::etcdserverpb::{CompactionRequest, LeaseGrantRequest, PutRequest};
use quorate_client::Client;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::timeout;

const EVENTS_PER_LEASE: u32 = 5;
/// A lease is granted, and a client connects, once in this many txns.
const TXNS_PER_LEASE: u32 = 100;
const TXNS_PER_VISIT: u32 = 50;
/// The TTL of the lease that is renewed, in seconds.
const RENEWED_TTL: i64 = 6;

/// Starts one task for each kind of load.
pub fn spawn(cluster: &Rc<Cluster>, tasks: &mut JoinSet<Result<()>>) {
    let (txn, period) = (Duration::from_secs(1) / cluster.plan.rate, cluster.plan.period);
    tasks.spawn_local(repeat(cluster.clone(), txn * TXNS_PER_LEASE, put_events));
    tasks.spawn_local(repeat(cluster.clone(), txn * TXNS_PER_VISIT, visit));
    tasks.spawn_local(repeat(cluster.clone(), Duration::from_secs(1), renew));
    tasks.spawn_local(repeat(cluster.clone(), period / 4, back_up));
    let mut previous = 0;
    tasks.spawn_local(repeat(cluster.clone(), period / 2, async move |cluster: &Cluster, client: &Client| {
        let revision = std::mem::replace(&mut previous, revision(client).await?);
        if revision > 0 {
            cluster.roots[0].compact(CompactionRequest { revision, physical: false }).await?;
            cluster.progress.count("compactions");
        }
        Ok(())
    }));
}

/// Runs a step at intervals. A step that fails or hangs is not counted as progress.
async fn repeat(
    cluster: Rc<Cluster>,
    interval: Duration,
    mut step: impl AsyncFnMut(&Cluster, &Client) -> Result<()>,
) -> Result<()> {
    let (client, mut ticks) = (cluster.client()?, every(interval));
    while cluster.plan.tick(&mut ticks).await {
        let _ = timeout(TIMEOUT, step(&cluster, &client)).await;
    }
    Ok(())
}

async fn put_events(cluster: &Cluster, client: &Client) -> Result<()> {
    // A new leader restarts all TTLs, so they are shorter than the time between restarts.
    let ttl = (cluster.plan.period / 4).as_secs() as i64;
    let lease = client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?.id;
    for number in 0..EVENTS_PER_LEASE {
        let key = format!("{EVENTS}{lease:x}/{number}").into();
        client.put(PutRequest { key, value: value(), lease, ..PutRequest::default() }).await?;
        cluster.progress.count("leased keys");
    }
    Ok(())
}

async fn renew(cluster: &Cluster, client: &Client) -> Result<()> {
    let lease = client.lease_grant(LeaseGrantRequest { ttl: RENEWED_TTL, id: 0 }).await?.id;
    let mut renewals = client.lease_keep_alive(lease);
    while renewals.recv().await?.is_some() {
        cluster.progress.count("renewals");
    }
    Ok(())
}

/// Downloads a snapshot from any member, and abandons one in four.
async fn back_up(cluster: &Cluster, _: &Client) -> Result<()> {
    let mut snapshot = cluster.roots[fastrand::usize(..cluster.roots.len())].snapshot().await?;
    if fastrand::u32(..4) != 0 {
        while snapshot.recv().await?.is_some() {}
        cluster.progress.count("backups");
    }
    Ok(())
}

/// A client of any member logs in, reads, watches and leaves. Some leave during the TLS handshake.
async fn visit(cluster: &Cluster, _: &Client) -> Result<()> {
    let number = fastrand::usize(..cluster.roots.len());
    if cluster.restarting.get() == Some(number) {
        return Ok(());
    }

    let port = cluster.processes.borrow().members[number].client_port;
    let mut config = cluster.config.clone();
    config.endpoints = vec![config.endpoints.swap_remove(number)];
    let session = async move {
        let client = Client::new(config)?;
        let mut stream = client.watch_stream(watch_request(REGISTRY, (revision(&client).await? - 20).max(1))).await?;
        stream.recv().await?;
        anyhow::Ok((client, stream))
    };
    match fastrand::u32(..5) {
        0 => {
            let start_of_client_hello = [0x16, 3, 1, 2, 0, 1];
            let mut socket = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            return Ok(socket.write_all(&start_of_client_hello).await?);
        }
        // Dropping the runtime closes the socket with open streams and unread data, as the exit of a process does.
        1 | 2 => {
            let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build();
            let session = async { timeout(TIMEOUT, session).await? };
            tokio::task::spawn_blocking(move || runtime()?.block_on(session).map(drop)).await??;
        }
        _ => drop(session.await?),
    }
    cluster.progress.count("logins");
    Ok(())
}

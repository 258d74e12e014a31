//! Clients that renew leases through a single member, and let them go idle when that member is isolated as the leader.
//! Each lease is then renewed there one last time. A deposed leader that confirms the renewal grants time that the new
//! leader does not honour, so the lease expires early. Reads sent with the renewals must not be stale.

use super::leases;
use crate::history::Request;
use crate::isolation::Isolation;
use crate::recorder::Recorder;
use fastrand::Rng;
use proto::etcdserverpb::RangeRequest;
use quorate_client::Client;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The number of leases per client, and their TTLs.
const LEASES: usize = 24;
const SECONDS: Range<i64> = 3..6;
/// Interval between renewals. Each lease is renewed well before it expires.
const INTERVAL: Duration = Duration::from_millis(50);
/// The interval while the member is isolated. The last renewals are sent after a new leader is elected.
const INTERVAL_ISOLATED: Duration = Duration::from_millis(150);
/// Timeout of requests to the isolated member, which may be stopped for most of it.
pub const TIMEOUT: Duration = Duration::from_secs(7);

/// A client that is tied to one member.
pub struct IdleClient {
    /// The client's number.
    pub number: usize,
    /// The member's number.
    pub member: usize,
    /// Connects to that member only.
    pub direct: Client,
    /// Connects to any member.
    pub all: Client,
}

/// Renews until the load ends.
pub async fn run(client: IdleClient, isolation: Isolation, recorder: Arc<Recorder>, seed: u64) {
    let mut rng = Rng::with_seed(seed ^ (client.number as u64) << 44);
    let (mut count, mut held) = (0, Vec::new());
    while !recorder.stopped() {
        if isolation.is_isolated(client.member) {
            renew_last_time(&client, std::mem::take(&mut held), &isolation, &recorder).await;
            continue;
        }
        let next_renewal = tokio::time::Instant::now() + INTERVAL;
        if held.len() < LEASES {
            count += 1;
            let id = ((client.number as i64 + 1) << 32) | count;
            held.extend(
                leases::grant(id, 1, rng.i64(SECONDS), client.number, &client.all, &recorder).await.map(|_| id),
            );
        }
        if !held.is_empty() {
            let id = held.remove(0);
            tokio::select! {
                renewed = leases::renew(id, client.number, &client.direct, &recorder) => held.extend(renewed.then_some(id)),
                // The renewal in flight may still reach the member.
                () = isolation.wait_until_isolated(client.member) => {}
            }
        }
        tokio::select! {
            () = recorder.pause(next_renewal.saturating_duration_since(tokio::time::Instant::now())) => {}
            () = isolation.wait_until_isolated(client.member) => {}
        }
    }
}

/// Renews each lease for the last time, and reads.
async fn renew_last_time(client: &IdleClient, held: Vec<i64>, isolation: &Isolation, recorder: &Arc<Recorder>) {
    let mut requests = JoinSet::new();
    for id in held {
        if recorder.stopped() || !isolation.is_isolated(client.member) {
            break;
        }
        recorder.count_isolated_renewal();
        let read = RangeRequest { key: "r/".into(), range_end: "r0".into(), ..RangeRequest::default() };
        for request in [Request::Renew(id), Request::Range(read)] {
            let (number, direct, recorder) = (client.number, client.direct.clone(), recorder.clone());
            requests.spawn(async move { leases::request(number, &direct, &recorder, request, TIMEOUT).await });
        }
        recorder.pause(INTERVAL_ISOLATED).await;
    }
    requests.join_all().await;
    // No leases are left.
    while isolation.is_isolated(client.member) && !recorder.stopped() {
        recorder.pause(INTERVAL_ISOLATED).await;
    }
}

//! Measures the lag of the replicas while this member is a voter. `member/src/replica_lag.rs` has the rule.
//!
//! Followers measure too, so that a new leader knows what a replica had before it was lost.

use crate::handle::Handle;
use futures_util::future::join_all;
use member::ids::MemberId;
use member::replica_lag::Meter;
use std::time::{Duration, Instant};
use tokio::time::timeout;

const INTERVAL: Duration = Duration::from_secs(1);
/// On a slow link, the answer waits behind entries.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until the member stops.
pub async fn measure_replicas(handle: Handle) {
    let started = Instant::now();
    let mut meter = Meter::default();
    let mut changes = handle.roster_changes();

    while !handle.is_stopping() {
        let replicas = measured(&handle);
        // The own revision comes first, so that the time for the request is no lag.
        let now = started.elapsed();
        let own = handle.revision();
        let ask = async |id| (id, timeout(ANSWER_TIMEOUT, handle.peers().revision_of(id)).await.ok().flatten());
        let answers = join_all(replicas.iter().copied().map(ask)).await;
        handle.set_replica_lags(meter.measure(now, own, &answers));

        if !replicas.is_empty() {
            tokio::time::sleep_until((started + now + INTERVAL).into()).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

fn measured(handle: &Handle) -> Vec<MemberId> {
    let view = handle.view();
    if view.voters().contains(&handle.settings().member_id) { view.roster().replicas().collect() } else { Vec::new() }
}

//! Keeps the limit on writes in flight from lowering the rate of a cluster with slow disks or links, or lost messages.

use crate::handle::Handle;
use crate::run::log_executor::LogExecutor;
use crate::run::waiters::AllWaiters;
use crate::shares::write_window;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(250);
/// A connection is alone when no other has written for this long.
const ALONE_AFTER: Duration = Duration::from_secs(2);

/// Sizes the window, and frees the part of it that lost proposals hold. Never returns.
pub(crate) async fn maintain(handle: Handle, log: Arc<LogExecutor>, waiters: Arc<AllWaiters>) {
    let (timeout, mut sync) = (handle.settings().request_timeout, Duration::ZERO);
    let (writes, mut contended_until) = (&handle.shares().writes, Instant::now());
    loop {
        let committed = handle.status().commit;
        tokio::time::sleep(INTERVAL).await;
        // Only minimums count. Other times include the queue that the window itself has admitted.
        sync = log.take_shortest_sync().unwrap_or(sync);
        let farthest_ms = handle.peers().link_stats().values().map(|link| link.round_trips.minimum).fold(0.0, f64::max);
        let latency = sync + Duration::from_secs_f64(farthest_ms / 1e3);
        let now = Instant::now();
        if writes.take_contended() {
            contended_until = now + ALONE_AFTER;
        }
        writes.set_shared(write_window(latency, contended_until <= now));

        let keeps_up = handle.has_leader() && handle.view().applied() >= committed;
        let lost_after = if keeps_up { 2 * INTERVAL + 4 * latency } else { timeout };
        waiters.proposals.expire(now, lost_after, 2 * timeout);
    }
}

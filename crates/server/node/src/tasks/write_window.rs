//! Keeps the limit on writes in flight from lowering the rate of a cluster with slow disks or links, or lost messages.

use member::ids::MemberId;

use crate::handle::Handle;
use crate::run::log_executor::LogExecutor;
use crate::run::waiters::AllWaiters;
use crate::shares::write_window;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(250);
/// The shortest sync of so many intervals counts. Large writes can slow down all syncs of a few.
const SYNC_INTERVALS: usize = 40;
/// A connection is alone when no other has written for this long.
const ALONE_AFTER: Duration = Duration::from_secs(2);

/// Sizes the window, and frees the part of it that lost proposals hold. Never returns.
pub(crate) async fn maintain(handle: Handle, log: Arc<LogExecutor>, waiters: Arc<AllWaiters>) {
    let (timeout, mut syncs) = (handle.settings().request_timeout, VecDeque::new());
    let (writes, mut contended_until) = (&handle.shares().writes, Instant::now());
    loop {
        let committed = handle.status().commit;
        tokio::time::sleep(INTERVAL).await;
        // Only minimums count. Other times include the queue that the window itself has admitted.
        syncs.extend(log.take_shortest_sync());
        syncs.drain(..syncs.len().saturating_sub(SYNC_INTERVALS));
        let latency = syncs.iter().min().copied().unwrap_or_default() + round_trip(&handle);
        let now = Instant::now();
        if writes.take_contended() {
            contended_until = now + ALONE_AFTER;
        }
        writes.set_shared(write_window(latency, contended_until <= now));

        // Only a follower forwards proposals. If it is behind, they may be among the entries that it has not applied.
        let may_be_lost = handle.has_leader() && !handle.leads() && handle.view().applied() >= committed;
        let lost_after = if may_be_lost { 2 * INTERVAL + 4 * latency } else { timeout };
        waiters.proposals.expire(now, lost_after, 2 * timeout);
    }
}

/// The round trip to the nearest quorum, or to the leader if that is longer.
fn round_trip(handle: &Handle) -> Duration {
    let (links, voters) = (handle.peers().link_stats(), handle.view().voters());
    let to = |id: &MemberId| {
        handle.peers().active_since(*id)?;
        Duration::try_from_secs_f64(links.get(id)?.round_trips.minimum / 1e3).ok()
    };
    let mut others: Vec<_> = voters.iter().filter_map(to).collect();
    others.sort_unstable();
    others.into_iter().take(voters.len() / 2).chain(to(&handle.status().leader)).max().unwrap_or_default()
}

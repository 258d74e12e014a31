//! The capacities that the clients of a member share (`docs/decisions/021-fair-shares.md`).
//!
//! A request that needs several takes [`Shares::responses`] first.

use fair::memory::{ENTRIES, RESPONSES};
use fair::{Backlog, Flow, Grant, Limits, Scheduler};
use net::descriptors::FORWARDS;
use std::time::Duration;

/// In the store's unit of work, about a microsecond. A small put costs 8.
const WRITES: Limits = Limits { shared: 10_240, reserve: 4_096, guarantee: 256, cheap: 256, alternates: false };
/// A connection that is alone gets this many times the window, because larger batches are cheaper.
const ALONE_FACTOR: usize = 5;
/// The limit of [`write_window`]. So many writes fit into Core's queues, and can be kept for a retry.
const WRITE_WINDOW_MAX: usize = 112_000;
/// The work of replicating an entry: a fixed part, and a unit for so many bytes.
const ENTRY_WORK: usize = 4;
const ENTRY_BYTES_PER_UNIT: usize = 512;
const RESPONSE_BYTES_PER_UNIT: usize = 1024;

/// The schedulers of a member. Those for passwords and signatures are in the crate `auth`.
pub struct Shares {
    /// The work of proposals that are not applied yet.
    pub(crate) writes: Scheduler,
    /// The same for compactions and alarms, which health checks read.
    pub(crate) maintenance: Scheduler,
    /// The threads for long reads.
    pub reads: Scheduler,
    /// The threads for short reads that wait for the disk. They do not queue behind lists.
    pub(crate) uncached: Scheduler,
    /// The connections on which a follower sends lease requests to the leader.
    pub(crate) forwards: Scheduler,
    /// The memory of long responses, in bytes.
    pub responses: Scheduler,
    /// Downloads of snapshots. Each occupies two threads.
    pub snapshots: Scheduler,
}

impl Default for Shares {
    fn default() -> Shares {
        let slots = |shared, reserve| Limits { shared, reserve, guarantee: 1, cheap: 1, alternates: false };
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let forwards = FORWARDS.available_permits();
        Shares {
            writes: Scheduler::new("writes", WRITES),
            maintenance: Scheduler::new("maintenance", Limits { shared: 1_024, reserve: 1_024, ..WRITES }),
            reads: Scheduler::new("reads", slots((2 * processors).min(64), 8)),
            uncached: Scheduler::new("uncached", slots(8, 4)),
            forwards: Scheduler::new("forwards", slots(forwards - forwards / 4, forwards / 4)),
            responses: Scheduler::new("responses", RESPONSES.limits()),
            snapshots: Scheduler::new("snapshots", slots(8, 4)),
        }
    }
}

/// Whether work is short enough for the thread that serves the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Length {
    /// It runs at once.
    Short,
    /// It would delay the other connections of that thread.
    Long,
}

impl Length {
    /// [`Length::Long`] if the condition holds.
    pub fn long_if(is_long: bool) -> Length {
        if is_long { Length::Long } else { Length::Short }
    }
}

impl Shares {
    /// Runs `work` on the calling thread, or if it is long, on another one when it is the turn of `flow`.
    ///
    /// Work that has started cannot be cancelled, so it must own the grant for its memory.
    pub async fn read<T: Send + 'static>(
        &self,
        flow: &Flow,
        length: Length,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if length == Length::Long { on_thread(&self.reads, flow, work).await } else { work() }
    }

    /// Like [`Shares::read_reserved`], for work that reads records and has no effects. Short work also leaves the calling
    /// thread if it would wait for the disk. It is then repeated.
    pub async fn read_records<T: Send + 'static>(
        &self,
        flow: &Flow,
        length: Length,
        reservation: &mut Option<Grant>,
        work: impl Fn() -> T + Send + 'static,
    ) -> T {
        if length == Length::Short
            && let Some(outcome) = disk::if_cached(&work)
        {
            return outcome;
        }
        let (threads, lent) = (if length == Length::Long { &self.reads } else { &self.uncached }, reservation.take());
        let outcome;
        (outcome, *reservation) = on_thread(threads, flow, move || (work(), lent)).await;
        outcome
    }

    /// Like [`Shares::read`], for work with reserved memory. The reservation lasts as long as the work, also if the call
    /// is cancelled.
    pub async fn read_reserved<T: Send + 'static>(
        &self,
        flow: &Flow,
        length: Length,
        reservation: &mut Option<Grant>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (lent, outcome);
        lent = reservation.take();
        (outcome, *reservation) = self.read(flow, length, move || (work(), lent)).await;
        outcome
    }

    /// The requests that are waiting.
    pub fn backlogs(&self) -> Vec<Backlog> {
        let Shares { writes, maintenance, reads, uncached, forwards, responses, snapshots } = self;
        [writes, maintenance, reads, uncached, forwards, responses, snapshots]
            .into_iter()
            .flat_map(Scheduler::backlogs)
            .collect()
    }
}

/// Runs `work` on one of these threads, in the turn of `flow`. Boxed, to keep the futures of short requests small.
fn on_thread<T: Send + 'static>(
    threads: &Scheduler,
    flow: &Flow,
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = T> + Send {
    Box::pin(async move {
        let grant = threads.acquire(flow, 1).await;
        net::blocking(move || (work(), grant).0).await
    })
}

/// The cost of a proposal, from the work of its command and the sizes of its entry and response.
pub(crate) fn write_cost(work: usize, entry_bytes: usize, response_bytes: usize) -> usize {
    // The limit bounds how long a far too high estimate delays the client's next request.
    work.min(1_000_000) + ENTRY_WORK + entry_bytes / ENTRY_BYTES_PER_UNIT + response_bytes / RESPONSE_BYTES_PER_UNIT
}

/// The work in flight that keeps a cluster busy, if a sync and a round trip together take `latency`. A write through a
/// follower waits for up to two of each, and the factor leaves as much again for their variance.
pub(crate) fn write_window(latency: Duration, is_alone: bool) -> usize {
    let window = usize::try_from(4 * latency.as_micros()).unwrap_or(usize::MAX).max(WRITES.shared);
    window.saturating_mul(if is_alone { ALONE_FACTOR } else { 1 }).min(ENTRIES.scale(WRITE_WINDOW_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn a_cancelled_read_keeps_its_thread_and_its_memory_until_it_ends() {
        let (shares, flow) = (Shares::default(), Flow::default());
        let (finish, finished) = std::sync::mpsc::channel::<()>();
        let mut reservation = shares.responses.try_acquire(&flow, 100);
        assert!(
            shares
                .read_reserved(&flow, Length::Long, &mut reservation, move || finished.recv())
                .now_or_never()
                .is_none()
        );
        drop(reservation);
        assert_eq!((shares.reads.used(), shares.responses.used()), (1, 100));
        drop(finish);
        drop(testkit::in_time("the whole budget", shares.responses.acquire(&flow, RESPONSES.limits().shared)).await);
        assert_eq!(shares.reads.used(), 0);
    }

    #[test]
    fn the_window_grows_with_the_latency_and_fits_into_the_queues_of_core() {
        let puts = |millis| write_window(Duration::from_millis(millis), false) / write_cost(4, 100, 0);
        assert_eq!([0, 10, 20].map(puts), [1_280, 5_000, 10_000]);
        assert_eq!(write_window(Duration::ZERO, true) / write_cost(4, 100, 0), 6_400);
        assert!(puts(u64::MAX) < member::limits::PROPOSALS_MAX);
    }
}

//! Limits on accepted connections. Clients, peers and the metrics port have separate pools, so none can lock another out.
//!
//! A connection is *pending* until it is confirmed: a client by its handshake, a peer by the cluster id. Connections to
//! the metrics port are never confirmed. In a full pool, a new connection replaces the oldest pending one, or waits.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use telemetry::logging::throttle::Throttle;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

/// The capacity of the peer pool, unless the limit of open files is low.
pub const PEERS_MAX: usize = 1024;
/// The same for the metrics pool.
pub(crate) const METRICS_MAX: usize = 256;

/// The minimum age of a pending connection that is replaced, if many are pending and if few are. Without it, the
/// connections of a burst would replace each other before any is served.
const GRACE_MIN: Duration = Duration::from_millis(100);
const GRACE_MAX: Duration = Duration::from_secs(2);
/// The minimum interval between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The connections of clients. The pools belong to the process, as its descriptors do. `descriptors` sets their
/// capacities.
pub static CLIENTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("client", usize::MAX, WhenFull::Wait));
/// The connections of other members.
pub static PEERS: LazyLock<Pool> = LazyLock::new(|| Pool::new("peer", PEERS_MAX, WhenFull::ReplaceNewest));
/// The connections at the metrics ports.
pub static METRICS: LazyLock<Pool> = LazyLock::new(|| Pool::new("metrics", METRICS_MAX, WhenFull::Wait));

/// The connections of all listeners of one kind.
#[derive(Debug)]
pub struct Pool {
    name: &'static str,
    when_full: WhenFull,
    state: Mutex<State>,
    closed: Notify,
}

/// What a new connection does if the pool is full of confirmed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WhenFull {
    Wait,
    /// For peers, because the cluster id is not a secret.
    ReplaceNewest,
}

#[derive(Debug)]
struct State {
    capacity: usize,
    /// Includes evicted connections that have not closed yet.
    open: usize,
    next: u64,
    pending: BTreeMap<u64, Entry>,
    confirmed: BTreeMap<u64, Entry>,
    warnings: Throttle,
}

#[derive(Debug)]
struct Entry {
    admitted: Instant,
    /// Dropping it evicts the connection.
    _evict: oneshot::Sender<()>,
}

/// The slot of one connection. It must live as long as the socket.
#[derive(Debug)]
pub struct Slot {
    id: SlotId,
    /// `None` after the eviction.
    evicted: Option<oneshot::Receiver<()>>,
}

/// Identifies a [`Slot`].
#[derive(Clone, Copy, Debug)]
pub struct SlotId {
    pool: &'static Pool,
    number: u64,
}

impl Pool {
    fn new(name: &'static str, capacity: usize, when_full: WhenFull) -> Pool {
        let (pending, confirmed) = Default::default();
        let state = State { capacity, open: 0, next: 0, pending, confirmed, warnings: Throttle::new(WARNING_INTERVAL) };
        Pool { name, when_full, state: Mutex::new(state), closed: Notify::new() }
    }

    /// Waits for a slot for an accepted connection. At most `pending_max` connections are pending.
    pub async fn admit(&'static self, pending_max: usize) -> Slot {
        loop {
            let closed = self.closed.notified();
            if let Some(slot) = self.try_admit(pending_max) {
                return slot;
            }
            // Meanwhile a grace period may end, or the capacity may grow.
            let _elapsed = timeout(GRACE_MIN, closed).await;
        }
    }

    /// Returns a free slot. If there is none, evicts a connection if one may be replaced.
    fn try_admit(&'static self, pending_max: usize) -> Option<Slot> {
        let (mut state, now) = (self.state(), Instant::now());
        let State { capacity, open, next, pending, confirmed, warnings } = &mut *state;
        let is_full = *open >= *capacity;
        if !is_full && pending.len() < pending_max {
            let (evict, evicted) = oneshot::channel();
            *open += 1;
            *next += 1;
            pending.insert(*next, Entry { admitted: now, _evict: evict });
            return Some(Slot { id: SlotId { pool: self, number: *next }, evicted: Some(evicted) });
        }
        let grace = if pending.len() >= pending_max.min(*capacity / 2) { GRACE_MIN } else { GRACE_MAX };
        let candidate = match pending.first_entry() {
            None if self.when_full == WhenFull::ReplaceNewest => confirmed.last_entry(),
            oldest => oldest,
        };
        if let Some(candidate) = candidate
            && now >= candidate.get().admitted + grace
        {
            candidate.remove();
        }
        let capacity = *capacity;
        let suppressed = warnings.due(if is_full { "full" } else { "pending" }, now.into_std())?;
        drop(state);
        if is_full {
            tracing::warn!(
                "most" = capacity,
                "open-files-limit" = os::open_files_limit(),
                "suppressed-lines" = suppressed,
                "too many {} connections; new ones wait or replace unused ones. Check the limit of open files (ulimit -n), \
                 and that of memory",
                self.name
            );
        } else {
            tracing::warn!(
                "most" = pending_max,
                "suppressed-lines" = suppressed,
                "too many {} connections have not completed their handshake; closing the oldest",
                self.name
            );
        }
        None
    }

    /// The number of open connections.
    pub(crate) fn open(&self) -> usize {
        self.state().open
    }

    /// Sets the capacity. If more than `tolerance` connections exceed it, evicts all that do: pending ones first, then
    /// the newest. Returns their number.
    pub(crate) fn resize(&self, capacity: usize, tolerance: usize) -> usize {
        let mut state = self.state();
        state.capacity = capacity;
        let excess = (state.pending.len() + state.confirmed.len()).saturating_sub(capacity);
        if excess <= tolerance {
            return 0;
        }
        for _ in 0..excess {
            state.pending.pop_first().or_else(|| state.confirmed.pop_last());
        }
        excess
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl SlotId {
    /// Ends the pending state of the connection.
    pub fn confirm(self) {
        let mut state = self.pool.state();
        if let Some(entry) = state.pending.remove(&self.number) {
            state.confirmed.insert(self.number, entry);
        }
    }
}

impl Slot {
    /// A reference to this slot.
    pub fn id(&self) -> SlotId {
        self.id
    }

    /// Ready once the connection is evicted.
    pub fn poll_evicted(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(evicted) = &mut self.evicted {
            let _dropped = ready!(Pin::new(evicted).poll(context));
            self.evicted = None;
        }
        Poll::Ready(())
    }

    /// Runs `work`. Returns `None` if the connection is evicted first. `work` is borrowed, because the future of this
    /// function would otherwise store it twice.
    pub async fn unless_evicted<F: Future>(&mut self, mut work: Pin<&mut F>) -> Option<F::Output> {
        std::future::poll_fn(|context| match work.as_mut().poll(context) {
            Poll::Ready(done) => Poll::Ready(Some(done)),
            Poll::Pending => self.poll_evicted(context).map(|()| None),
        })
        .await
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let SlotId { pool, number } = self.id;
        let mut state = pool.state();
        state.pending.remove(&number);
        state.confirmed.remove(&number);
        state.open -= 1;
        drop(state);
        pool.closed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;
    use tokio::time::advance;

    /// A full pool with a connection for each element of `confirmed`.
    fn full(when_full: WhenFull, confirmed: &[bool]) -> (&'static Pool, Vec<Slot>) {
        let pool: &Pool = Box::leak(Box::new(Pool::new("test", confirmed.len(), when_full)));
        let slots: Vec<Slot> = confirmed.iter().map(|_| pool.try_admit(9).unwrap()).collect();
        slots.iter().zip(confirmed).filter(|(_, confirmed)| **confirmed).for_each(|(slot, _)| slot.id().confirm());
        (pool, slots)
    }

    fn evicted(slots: &mut [Slot]) -> Vec<bool> {
        slots.iter_mut().map(|slot| slot.poll_evicted(&mut Context::from_waker(Waker::noop())).is_ready()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_pending_connection_is_replaced_after_its_grace_period() {
        let (pool, mut slots) = full(WhenFull::Wait, &[true, false, false]);
        assert!(pool.try_admit(9).is_none());
        assert_eq!(evicted(&mut slots), [false; 3]);
        advance(GRACE_MIN).await;
        assert!(pool.try_admit(9).is_none(), "the evicted connection still has its descriptor");
        assert_eq!(evicted(&mut slots), [false, true, false]);
        slots.remove(1);
        assert!(pool.try_admit(9).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn only_peers_replace_confirmed_connections() {
        for (when_full, expected) in [(WhenFull::Wait, [false, false]), (WhenFull::ReplaceNewest, [false, true])] {
            let (pool, mut slots) = full(when_full, &[true, true]);
            advance(GRACE_MAX).await;
            assert!(pool.try_admit(9).is_none());
            assert_eq!(evicted(&mut slots), expected);
        }
    }

    #[tokio::test]
    async fn a_lower_capacity_evicts_pending_connections_and_then_the_newest() {
        let (pool, mut slots) = full(WhenFull::Wait, &[true, false, true, true]);
        assert_eq!(pool.resize(3, 1), 0);
        assert_eq!(pool.resize(2, 1), 2);
        assert_eq!(evicted(&mut slots), [false, true, false, true]);
    }
}

//! The connections to one endpoint that carry relayed calls. This module does no I/O.
//!
//! A connection belongs to one [`Route`] while it has calls. An idle one can serve any route with the same window. A
//! route gets a further connection when the server's limit on streams is reached.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::transport::Channel;

/// An idle connection is not used again after this time, because a firewall may have dropped it.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The same in a full pool.
const FULL_IDLE_MAX: Duration = Duration::from_secs(1);
/// The connections of a route, unless it carries the lasting calls of all callers.
const ROUTE_CONNECTIONS_MAX: usize = 64;
/// A pool of this size is full. Further owners share the connections of other owners, and no connection is isolated.
const OWNED_MAX: usize = 256;
/// The unread responses of this many calls take half the window of an endpoint's first connection.
const SPARE_CALLS_MAX: usize = 8;

/// How a call uses its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// It ends soon.
    Brief,
    /// The same with a small window, so that a response takes little memory until it is read.
    Narrow,
    /// It ends soon, and must not wait for calls of other kinds, because a lease depends on it.
    Renewal,
    /// It may stay open for any time. Its responses are read at once.
    Lasting,
    /// Its responses may stay unread. It shares its connection with no other call.
    Download,
}

impl Kind {
    /// The flow-control window of the stream, which limits its unread bytes.
    pub const fn window_bytes(self) -> usize {
        match self {
            Kind::Narrow => 64 << 10,
            Kind::Brief | Kind::Renewal | Kind::Download => 1 << 20,
            Kind::Lasting => 4 << 20,
        }
    }
}

/// Identifies the calls that may share a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Route {
    /// How the calls use their streams.
    pub kind: Kind,
    /// The caller that has its own connections, or `None` for those of all other callers.
    pub owner: Option<u64>,
}

/// A connection. Each of its calls holds one reference, and so does the pool.
#[derive(Debug)]
pub(crate) struct Pooled {
    pub(crate) channel: Channel,
    streams_max: usize,
    answered_at: Mutex<Instant>,
}

impl Pooled {
    pub(crate) fn new(channel: Channel, streams_max: usize) -> Arc<Pooled> {
        Arc::new(Pooled { channel, streams_max: streams_max.max(1), answered_at: Mutex::new(Instant::now()) })
    }

    /// When the latest response began.
    pub(crate) fn answered_at(&self) -> MutexGuard<'_, Instant> {
        self.answered_at.lock()
    }
}

#[derive(Debug)]
struct Entry {
    connection: Arc<Pooled>,
    window_bytes: usize,
    /// `None` if it accepts no call until it is idle.
    route: Option<Route>,
    /// Whether it is closed when it is idle.
    is_retired: bool,
}

impl Entry {
    fn calls(&self) -> usize {
        Arc::strong_count(&self.connection) - 1
    }
}

#[derive(Debug)]
pub(crate) struct Pool {
    /// The pool's share of the limit of open files.
    pub(crate) size_max: usize,
    /// The streams of the endpoint's first connection for lasting calls and for others, while dials fail.
    spare: [Arc<Semaphore>; 2],
    entries: Vec<Entry>,
    /// The routes for which a connection is being dialled.
    pub(crate) dialling: Vec<Route>,
    /// When the latest dial has ended, if it has failed.
    pub(crate) failed_at: Option<Instant>,
}

impl Pool {
    /// `streams_max` is the limit of the endpoint's first connection.
    pub(crate) fn new(streams_max: usize) -> Pool {
        let others = (streams_max / 4).clamp(1, SPARE_CALLS_MAX);
        let lasting = streams_max.saturating_sub(others + 1).clamp(1, Semaphore::MAX_PERMITS);
        let spare = [lasting, others].map(|streams| Arc::new(Semaphore::new(streams)));
        Pool { size_max: OWNED_MAX, spare, entries: Vec::new(), dialling: Vec::new(), failed_at: None }
    }

    pub(crate) fn spare(&self, kind: Kind) -> Arc<Semaphore> {
        self.spare[usize::from(kind != Kind::Lasting)].clone()
    }

    fn full_size(&self) -> usize {
        self.size_max.min(OWNED_MAX)
    }

    /// The connection for a new call, or `None` if one must be dialled. A route that cannot grow gets a full
    /// connection, on which the call waits.
    pub(crate) fn take(&mut self, route: Route) -> Option<Arc<Pooled>> {
        let own = || self.entries.iter().filter(|entry| entry.route == Some(route) && entry.calls() > 0);
        if let Some(entry) = own().find(|entry| entry.calls() < entry.connection.streams_max) {
            return Some(entry.connection.clone());
        }
        let connections_max = match (route.kind, route.owner) {
            (Kind::Lasting, None) => self.size_max,
            (Kind::Lasting, Some(_)) | (_, None) => (self.size_max / 4).clamp(1, ROUTE_CONNECTIONS_MAX),
            // A member shares its capacity by connection.
            (_, Some(_)) => 1,
        };
        if own().count() >= connections_max {
            return least_used(own());
        }
        let idle_max = if self.entries.len() > self.full_size() { FULL_IDLE_MAX } else { IDLE_MAX };
        let is_fresh = |entry: &Entry| !entry.is_retired && entry.connection.answered_at().elapsed() < idle_max;
        self.entries.retain(|entry| entry.calls() > 0 || is_fresh(entry));
        let is_usable = |entry: &&mut Entry| {
            entry.calls() == 0 && !entry.is_retired && entry.window_bytes == route.kind.window_bytes()
        };
        if let Some(entry) = self.entries.iter_mut().find(is_usable) {
            entry.route = (route.kind != Kind::Download).then_some(route);
            return Some(entry.connection.clone());
        }
        if route.owner.is_none() || self.entries.len() < self.full_size() {
            return None;
        }
        let is_similar = |other: Route| other.kind == route.kind && other.owner.is_some();
        // Lasting calls of another owner may never free a stream.
        let may_wait = route.kind != Kind::Lasting || self.entries.len() >= 2 * self.full_size();
        let has_stream = |entry: &&Entry| may_wait || entry.calls() < entry.connection.streams_max;
        least_used(self.entries.iter().filter(|entry| entry.route.is_some_and(is_similar)).filter(has_stream))
            .or_else(|| least_used(self.entries.iter().filter(|entry| entry.route == Some(route))))
    }

    pub(crate) fn add(&mut self, connection: Arc<Pooled>, kind: Kind) {
        self.entries.push(Entry { connection, window_bytes: kind.window_bytes(), route: None, is_retired: false });
    }

    /// Gives a connection no further call until it is idle, unless the pool has no space for a replacement.
    pub(crate) fn isolate(&mut self, connection: &Arc<Pooled>) {
        let has_space = self.entries.iter().filter(|entry| entry.calls() > 0).count() < self.full_size();
        if has_space && let Some(entry) = self.find(connection) {
            entry.route = None;
        }
    }

    /// Isolates a connection, and does not use it again once it is idle.
    pub(crate) fn retire(&mut self, connection: &Arc<Pooled>) {
        self.isolate(connection);
        if let Some(entry) = self.find(connection) {
            entry.is_retired = true;
        }
    }

    fn find(&mut self, connection: &Arc<Pooled>) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| Arc::ptr_eq(&entry.connection, connection))
    }

    pub(crate) fn has_answered_within(&self, time: Duration) -> bool {
        self.entries.iter().any(|entry| entry.connection.answered_at().elapsed() < time)
    }
}

fn least_used<'a>(entries: impl Iterator<Item = &'a Entry>) -> Option<Arc<Pooled>> {
    entries.min_by_key(|entry| entry.calls()).map(|entry| entry.connection.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts calls in a pool for 16 connections with 10 streams each.
    fn start(pool: &mut Pool, kind: Kind, owner: Option<u64>, count: usize) -> Vec<Arc<Pooled>> {
        let one = |_| {
            pool.take(Route { kind, owner }).unwrap_or_else(|| {
                pool.add(Pooled::new(Channel::from_static("http://127.0.0.1:1").connect_lazy(), 10), kind);
                pool.take(Route { kind, owner }).expect("a connection is idle")
            })
        };
        (0..count).map(one).collect()
    }

    fn calls(pool: &Pool) -> Vec<usize> {
        pool.entries.iter().map(Entry::calls).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_calls_of_an_owner_wait_on_its_own_connections() {
        let pool = &mut Pool { size_max: 16, ..Pool::new(10) };
        let _floods = [Kind::Brief, Kind::Lasting].map(|kind| start(pool, kind, Some(1), 1000));
        let _others = [Kind::Brief, Kind::Lasting].map(|kind| start(pool, kind, None, 12));
        assert_eq!(calls(pool), [1000, 250, 250, 250, 250, 10, 2, 10, 2]);
        let _owners: Vec<_> = (2..72).map(|owner| start(pool, Kind::Brief, Some(owner), 1)).collect();
        assert_eq!(calls(pool)[9..], [10; 7]);
        let _renewal = start(pool, Kind::Renewal, Some(1), 1);
        assert_eq!(calls(pool)[16..], [1]);
        let _locks: Vec<_> = (2..72).map(|owner| start(pool, Kind::Lasting, Some(owner), 10)).collect();
        assert_eq!(calls(pool).len(), 32);
    }

    #[tokio::test(start_paused = true)]
    async fn isolated_and_retired_connections_are_limited() {
        for separate in [Pool::isolate, Pool::retire] {
            let (pool, mut unread) = (&mut Pool { size_max: 16, ..Pool::new(10) }, Vec::new());
            for number in 0..100 {
                unread.extend(start(pool, Kind::Narrow, None, 1));
                separate(pool, &unread[number]);
            }
            let _bystander = start(pool, Kind::Brief, None, 1);
            assert_eq!(calls(pool)[19..], [1]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_isolated_connection_is_used_again_when_it_is_idle() {
        let pool = &mut Pool { size_max: 16, ..Pool::new(10) };
        let unread = start(pool, Kind::Brief, None, 1);
        pool.isolate(&unread[0]);
        let others = start(pool, Kind::Brief, None, 2);
        drop(unread);
        let downloads = start(pool, Kind::Download, None, 2);
        assert_eq!(calls(pool), [1, 2, 1]);
        drop((others, downloads));
        tokio::time::advance(IDLE_MAX).await;
        start(pool, Kind::Brief, None, 1);
        assert_eq!(calls(pool), [0]);
    }
}

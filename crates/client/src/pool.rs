//! The connections to one endpoint that carry relayed calls. This module does no I/O.
//!
//! A connection belongs to one [`Route`] while it has calls. An idle one can serve any route with the same window. A
//! route gets a further connection when the server's limit on streams is reached.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tonic::transport::Channel;

/// An idle connection is not used again after this time, because a firewall may have dropped it.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The connections of a route, unless it carries the lasting calls of all callers.
const ROUTE_CONNECTIONS_MAX: usize = 64;
/// In a pool of this size, further owners share the connections of other owners.
const OWNED_MAX: usize = 256;

/// How a call uses its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// It ends soon.
    Brief,
    /// The same with a small window, so that a response takes little memory until it is read.
    Narrow,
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
            Kind::Brief | Kind::Download => 1 << 20,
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
        self.answered_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Entry {
    connection: Arc<Pooled>,
    window_bytes: usize,
    /// `None` if it accepts no call until it is idle.
    route: Option<Route>,
}

impl Entry {
    fn calls(&self) -> usize {
        Arc::strong_count(&self.connection) - 1
    }
}

#[derive(Debug, Default)]
pub(crate) struct Pool {
    entries: Vec<Entry>,
    /// The routes for which a connection is being dialled.
    pub(crate) dialling: Vec<Route>,
    /// When a dial has last failed.
    pub(crate) failed_at: Option<Instant>,
}

impl Pool {
    /// The connection for a new call, or `None` if one must be dialled. A route that cannot grow gets a full
    /// connection, on which the call waits. `size_max` is the pool's share of the limit of open files.
    pub(crate) fn take(&mut self, route: Route, size_max: usize) -> Option<Arc<Pooled>> {
        let own = || self.entries.iter().filter(|entry| entry.route == Some(route) && entry.calls() > 0);
        if let Some(entry) = own().find(|entry| entry.calls() < entry.connection.streams_max) {
            return Some(entry.connection.clone());
        }
        let connections_max = match (route.kind, route.owner) {
            (Kind::Lasting, None) => size_max,
            (Kind::Lasting, Some(_)) | (_, None) => (size_max / 4).clamp(1, ROUTE_CONNECTIONS_MAX),
            // A member shares its capacity by connection.
            (_, Some(_)) => 1,
        };
        if own().count() >= connections_max {
            return least_used(own());
        }
        self.entries.retain(|entry| entry.calls() > 0 || entry.connection.answered_at().elapsed() < IDLE_MAX);
        let is_usable = |entry: &&mut Entry| entry.calls() == 0 && entry.window_bytes == route.kind.window_bytes();
        if let Some(entry) = self.entries.iter_mut().find(is_usable) {
            entry.route = (route.kind != Kind::Download).then_some(route);
            return Some(entry.connection.clone());
        }
        if route.owner.is_none() || self.entries.len() < size_max.min(OWNED_MAX) {
            return None;
        }
        let is_similar = |other: Route| other.kind == route.kind && other.owner.is_some();
        // Lasting calls of another owner may never free a stream.
        let has_stream = |entry: &&Entry| route.kind != Kind::Lasting || entry.calls() < entry.connection.streams_max;
        least_used(self.entries.iter().filter(|entry| entry.route.is_some_and(is_similar)).filter(has_stream))
            .or_else(|| least_used(self.entries.iter().filter(|entry| entry.route == Some(route))))
    }

    pub(crate) fn add(&mut self, connection: Arc<Pooled>, kind: Kind) {
        self.entries.push(Entry { connection, window_bytes: kind.window_bytes(), route: None });
    }

    /// Gives a connection no further call until it is idle.
    pub(crate) fn isolate(&mut self, connection: &Arc<Pooled>) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| Arc::ptr_eq(&entry.connection, connection)) {
            entry.route = None;
        }
    }

    /// The connection closes after its last call.
    pub(crate) fn remove(&mut self, connection: &Arc<Pooled>) {
        self.entries.retain(|entry| !Arc::ptr_eq(&entry.connection, connection));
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
            pool.take(Route { kind, owner }, 16).unwrap_or_else(|| {
                pool.add(Pooled::new(Channel::from_static("http://127.0.0.1:1").connect_lazy(), 10), kind);
                pool.take(Route { kind, owner }, 16).expect("a connection is idle")
            })
        };
        (0..count).map(one).collect()
    }

    fn calls(pool: &Pool) -> Vec<usize> {
        pool.entries.iter().map(Entry::calls).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_calls_of_an_owner_wait_on_its_own_connections() {
        let pool = &mut Pool::default();
        let _floods = [Kind::Brief, Kind::Lasting].map(|kind| start(pool, kind, Some(1), 1000));
        let _others = [Kind::Brief, Kind::Lasting].map(|kind| start(pool, kind, None, 12));
        assert_eq!(calls(pool), [1000, 250, 250, 250, 250, 10, 2, 10, 2]);
        let _owners: Vec<_> = (2..72).map(|owner| start(pool, Kind::Brief, Some(owner), 1)).collect();
        assert_eq!(calls(pool)[9..], [10; 7]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_isolated_connection_is_used_again_when_it_is_idle() {
        let pool = &mut Pool::default();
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

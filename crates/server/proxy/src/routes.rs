//! Decides which calls of a client use the connections to the members that all clients share.
//!
//! A member serves the requests of one connection in order. A client therefore has only a few calls on shared
//! connections. Its other calls use its own, where they wait only for each other.

use grpc::{Code, Metadata, Status};
use parking_lot::{Mutex, MutexGuard};
use quorate_client::internal::relay::{Kind, Route};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The limit on the brief calls of a client on shared connections, and on its lasting calls.
const SHARED_CALLS_MAX: usize = 16;
/// The limit on brief calls for [`SLOW_PERIOD`] after one that took [`SLOW_CALL`]. It is not zero, because a slow member
/// would otherwise get a connection for every client.
const SLOW_CALLS_MAX: usize = 2;
const SLOW_CALL: Duration = Duration::from_millis(100);
const SLOW_PERIOD: Duration = Duration::from_secs(5);
/// A request counts as one more call for each of these.
const CALL_BYTES: usize = 64 << 10;
/// An intermediary may close a connection at longer metadata.
const SHARED_METADATA_BYTES_MAX: usize = 4 << 10;
/// Longer metadata is refused. Huffman coding can lengthen it 3.5 times, and a member closes the connection at 512 KiB.
const METADATA_BYTES_MAX: usize = 128 << 10;

static CLIENTS: AtomicU64 = AtomicU64::new(0);

/// The open calls of one client connection.
pub(crate) struct Routes {
    id: u64,
    brief: AtomicUsize,
    lasting: AtomicUsize,
    slow_until: Mutex<Instant>,
}

/// Counts a call until it is dropped.
pub(crate) struct Routed<'a> {
    pub route: Route,
    routes: &'a Routes,
    since: Instant,
    cost: usize,
}

impl Routes {
    pub fn new() -> Routes {
        Routes {
            id: CLIENTS.fetch_add(1, Ordering::Relaxed),
            brief: 0.into(),
            lasting: 0.into(),
            slow_until: Mutex::new(Instant::now()),
        }
    }

    pub fn begin(&self, kind: Kind, metadata: &Metadata, request_bytes: usize) -> Result<Routed<'_>, Status> {
        let trace = metadata.trace_context.as_ref().map_or(0, |trace| trace.traceparent.len() + trace.tracestate.len());
        let bytes = metadata.token.iter().chain(&metadata.client_api_version).fold(trace, |sum, one| sum + one.len());
        if bytes > METADATA_BYTES_MAX {
            let message = format!("grpc-proxy: metadata larger than max ({bytes} vs. {METADATA_BYTES_MAX})");
            return Err(Status::new(Code::InvalidArgument, message));
        }
        let (cost, since) = (1 + request_bytes / CALL_BYTES, Instant::now());
        let is_slow = kind != Kind::Lasting && since < *self.slow_until();
        let calls_max = if is_slow { SLOW_CALLS_MAX } else { SHARED_CALLS_MAX };
        let is_busy = self.load(kind).fetch_add(cost, Ordering::Relaxed) >= calls_max;
        let owner = (is_busy || bytes > SHARED_METADATA_BYTES_MAX).then_some(self.id);
        Ok(Routed { route: Route { kind, owner }, routes: self, since, cost })
    }

    fn load(&self, kind: Kind) -> &AtomicUsize {
        if kind == Kind::Lasting { &self.lasting } else { &self.brief }
    }

    fn slow_until(&self) -> MutexGuard<'_, Instant> {
        self.slow_until.lock()
    }
}

impl Drop for Routed<'_> {
    fn drop(&mut self) {
        self.routes.load(self.route.kind).fetch_sub(self.cost, Ordering::Relaxed);
        if self.route.kind != Kind::Lasting && self.since.elapsed() >= SLOW_CALL {
            *self.routes.slow_until() = Instant::now() + SLOW_PERIOD;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_has_few_calls_on_shared_connections() {
        let routes = Routes::new();
        let shared = |metadata: &Metadata, bytes| {
            let calls: Vec<_> = (0..3000).map(|_| routes.begin(Kind::Brief, metadata, bytes).unwrap()).collect();
            calls.iter().filter(|call| call.route.owner.is_none()).count()
        };
        assert_eq!([100, 1 << 20, 100].map(|bytes| shared(&Metadata::default(), bytes)), [16, 1, 16]);
        assert_eq!(shared(&Metadata { token: Some(vec![b'a'; 5000].into()), ..Metadata::default() }, 100), 0);
        for (kind, expected) in [(Kind::Brief, SLOW_CALLS_MAX), (Kind::Lasting, SHARED_CALLS_MAX)] {
            let slow = routes.begin(kind, &Metadata::default(), 100);
            tokio::time::advance(SLOW_PERIOD).await;
            drop(slow);
            assert_eq!(shared(&Metadata::default(), 100), expected);
        }
    }
}

//! Decides which calls of a client use the connections to the members that all clients share.
//!
//! A member serves the requests of one connection in order. A client therefore has only a few calls on shared
//! connections. Its other calls use its own, where they wait only for each other.

use client::relay::{Kind, Route};
use grpc::{Code, Metadata, Status};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The limit on the brief calls of a client on shared connections, and on its lasting calls.
const SHARED_CALLS_MAX: usize = 16;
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
}

/// Counts a call until it is dropped.
pub(crate) struct Routed<'a> {
    pub route: Route,
    load: &'a AtomicUsize,
    cost: usize,
}

impl Routes {
    pub fn new() -> Routes {
        Routes { id: CLIENTS.fetch_add(1, Ordering::Relaxed), brief: 0.into(), lasting: 0.into() }
    }

    pub fn begin(&self, kind: Kind, metadata: &Metadata, request_bytes: usize) -> Result<Routed<'_>, Status> {
        let trace = metadata.trace_context.as_ref().map_or(0, |trace| trace.traceparent.len() + trace.tracestate.len());
        let bytes = metadata.token.iter().chain(&metadata.client_api_version).fold(trace, |sum, one| sum + one.len());
        if bytes > METADATA_BYTES_MAX {
            let message = format!("grpc-proxy: metadata larger than max ({bytes} vs. {METADATA_BYTES_MAX})");
            return Err(Status::new(Code::InvalidArgument, message));
        }
        let load = if matches!(kind, Kind::Brief | Kind::Narrow) { &self.brief } else { &self.lasting };
        let cost = 1 + request_bytes / CALL_BYTES;
        let is_busy = load.fetch_add(cost, Ordering::Relaxed) >= SHARED_CALLS_MAX;
        let owner = (is_busy || bytes > SHARED_METADATA_BYTES_MAX).then_some(self.id);
        Ok(Routed { route: Route { kind, owner }, load, cost })
    }
}

impl Drop for Routed<'_> {
    fn drop(&mut self) {
        self.load.fetch_sub(self.cost, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_has_few_calls_on_shared_connections() {
        let routes = Routes::new();
        let shared = |metadata: &Metadata, bytes| {
            let calls: Vec<_> = (0..3000).map(|_| routes.begin(Kind::Brief, metadata, bytes).unwrap()).collect();
            calls.iter().filter(|call| call.route.owner.is_none()).count()
        };
        assert_eq!([100, 1 << 20, 100].map(|bytes| shared(&Metadata::default(), bytes)), [16, 1, 16]);
        assert_eq!(shared(&Metadata { token: Some(vec![b'a'; 5000].into()), ..Metadata::default() }, 100), 0);
    }
}

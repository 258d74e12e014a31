//! The state of a simulated client.

use crate::check::availability::Probe;
use crate::time::{Micros, SECOND};
use member::ids::{Index, Term};
use proto::etcdserverpb::{InternalRaftRequest, RangeRequest};
use store::auth::Caller;

/// A simulated client.
#[derive(Debug, Default)]
pub(super) struct Client {
    /// The pending request.
    pub open: Option<InFlight>,
    /// Set if the client repeats one request.
    pub probe: Option<Probe>,
}

/// A request in flight.
#[derive(Debug)]
pub(super) struct InFlight {
    pub number: u64,
    /// The request's id.
    pub id: u64,
    pub caller: Caller,
    /// The write, kept for a retry.
    pub write: Option<Box<InternalRaftRequest>>,
    pub known_before: Index,
    pub read: Option<RangeRequest>,
    /// Set if the request is a renewal.
    pub renewal: Option<Renewing>,
}

/// A renewal in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Renewing {
    pub lease: i64,
    /// Whether the lease was revoked when the latest read round started.
    pub had_ended: bool,
    /// The start of that round, in simulated time and on the member's monotonic clock.
    pub asked: (Micros, Micros),
    /// Set once Keeper has found the lease expired. A second round follows.
    pub expired: Option<Expiry>,
}

/// Keeper's finding that a lease has expired.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiry {
    pub term: Term,
    /// Whether the lease was in fact alive.
    pub is_early: bool,
}

/// The default request timeout of clients. The outcome of a timed-out request is unknown.
pub(super) const TIMEOUT: Micros = 5 * SECOND;

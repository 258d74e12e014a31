//! The state of a simulated client.

use crate::time::{Micros, SECOND};
use proto::etcdserverpb::{InternalRaftRequest, RangeRequest};

/// Who asks.
#[derive(Debug, Default)]
pub(super) struct Client {
    /// What it waits for.
    pub open: Option<Open>,
}

/// A request under way.
#[derive(Debug)]
pub(super) struct Open {
    pub number: u64,
    /// The request's id.
    pub id: u64,
    /// What is written, to be proposed again.
    pub write: Option<Box<InternalRaftRequest>>,
    pub known_before: u64,
    pub read: Option<RangeRequest>,
    /// What it renews.
    pub renewal: Option<Renewing>,
}

/// A renewal under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Renewing {
    pub lease: i64,
    /// Whether it had ended when the member last set out to prove that it leads.
    pub had_ended: bool,
    /// When that was, and what the member's steady clock showed.
    pub asked: (Micros, Micros),
}

/// After this a client gives up, not knowing what came of its request.
pub(super) const PATIENCE: Micros = 5 * SECOND;

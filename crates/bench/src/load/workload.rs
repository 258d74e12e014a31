//! The description of a load, and its result.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::histogram::Histogram;
use crate::request::Kind;

/// What to send, and for how long.
#[derive(Clone, Debug)]
pub struct Load {
    pub kind: Kind,
    /// For watches: streams, each with [`watch::WATCHERS_PER_STREAM`] watchers.
    pub connections: usize,
    /// Requests in flight on each connection; for watches, puts that not every
    /// watcher has been told of.
    pub in_flight: usize,
    pub extent: Extent,
}

impl Load {
    /// So many requests as fast as they go, over the keys in turn.
    pub fn fill(kind: Kind, requests: u64) -> Self {
        Self { kind, connections: 10, in_flight: 100, extent: Extent::Requests(requests) }
    }
}

/// When a load ends.
#[derive(Clone, Copy, Debug)]
pub enum Extent {
    /// After a time; what is answered while it warms up does not count.
    Time { warm_up: Duration, measured: Duration },
    /// After so many requests, over the keys in turn.
    Requests(u64),
}

impl Extent {
    /// Measures for this time, after a warm-up of a quarter of it and at most one second.
    pub fn after_warm_up(measured: Duration) -> Self {
        Self::Time { warm_up: Duration::from_secs(1).min(measured / 4), measured }
    }

    /// From when on replies count, when requests end, and how many are sent at most.
    pub(super) fn from(self, now: Instant) -> (Instant, Option<Instant>, u64) {
        match self {
            Self::Time { warm_up, measured } => (now + warm_up, Some(now + warm_up + measured), u64::MAX),
            Self::Requests(count) => (now, None, count),
        }
    }
}

/// What came of a load.
pub struct Outcome {
    /// Seconds that were measured.
    pub seconds: f64,
    /// Latencies of the replies within them that went well.
    pub latencies: Histogram,
    /// Replies that went well in all, warm-up and end included.
    pub answered: u64,
    /// What went wrong, in words, and how often, over the whole load.
    pub failures: BTreeMap<String, u64>,
    /// The longest time that a request took, whatever came of it.
    pub longest: Duration,
}

impl Outcome {
    /// Replies per second.
    pub fn rate(&self) -> f64 {
        self.latencies.count() as f64 / self.seconds
    }
}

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
    /// For watches, each connection has one stream with `WATCHERS_PER_STREAM` watchers.
    pub connections: usize,
    /// Requests in flight on each connection. For watches: puts whose event has not reached every watcher.
    pub in_flight: usize,
    pub extent: Extent,
}

impl Load {
    /// A fixed number of requests at full speed, cycling through the keys.
    pub fn fill(kind: Kind, requests: u64) -> Self {
        Self { kind, connections: 10, in_flight: 100, extent: Extent::Requests(requests) }
    }
}

/// When a load ends.
#[derive(Clone, Copy, Debug)]
pub enum Extent {
    /// After a fixed time. Replies during the warm-up are not measured.
    Time { warm_up: Duration, measured: Duration },
    /// After a fixed number of requests, which cycle through the keys.
    Requests(u64),
}

impl Extent {
    /// Measures for this time, after a warm-up of a quarter of it and at most one second.
    pub fn after_warm_up(measured: Duration) -> Self {
        Self::Time { warm_up: Duration::from_secs(1).min(measured / 4), measured }
    }

    /// The start and end of the measurement, and the maximum number of requests.
    pub(super) fn from(self, now: Instant) -> (Instant, Option<Instant>, u64) {
        match self {
            Self::Time { warm_up, measured } => (now + warm_up, Some(now + warm_up + measured), u64::MAX),
            Self::Requests(count) => (now, None, count),
        }
    }
}

/// The result of a load.
pub struct Outcome {
    /// The duration of the measurement, in seconds.
    pub seconds: f64,
    /// The latencies of the successful replies in the measured time.
    pub latencies: Histogram,
    /// All successful replies, including those outside the measured time.
    pub answered: u64,
    /// The number of failures by error message, over the whole load.
    pub failures: BTreeMap<String, u64>,
    /// The longest latency of any request, successful or not.
    pub longest: Duration,
}

impl Outcome {
    /// Replies per second.
    pub fn rate(&self) -> f64 {
        self.latencies.count() as f64 / self.seconds
    }
}

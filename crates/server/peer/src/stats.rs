//! What a member has measured about its link to another.

use std::time::{Duration, SystemTime};

/// The totals of one link since the start of this member.
#[derive(Clone, Copy, Debug)]
pub struct LinkStats {
    /// The appends that were queued for the peer.
    pub sent_appends: u64,
    /// The appends that arrived on the peer's streams.
    pub received_appends: u64,
    /// The messages that could not be sent.
    pub sent_failures: u64,
    /// The round-trip times of probes.
    pub round_trips: RoundTrips,
    /// The time of the peer's clock, or a little earlier. `None` unless the latest probe has succeeded.
    pub clock: Option<SystemTime>,
}

/// A summary of round-trip times, in milliseconds. All values are 0 before the first.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundTrips {
    /// The latest.
    pub latest: f64,
    /// The shortest.
    pub minimum: f64,
    /// The longest.
    pub maximum: f64,
    count: f64,
    sum: f64,
    squares: f64,
}

impl RoundTrips {
    pub(crate) fn add(&mut self, took: Duration) {
        self.latest = took.as_secs_f64() * 1e3;
        self.minimum = if self.count == 0.0 { self.latest } else { self.minimum.min(self.latest) };
        self.maximum = self.maximum.max(self.latest);
        self.count += 1.0;
        self.sum += self.latest;
        self.squares += self.latest * self.latest;
    }

    /// The mean.
    pub fn mean(&self) -> f64 {
        self.sum / self.count.max(1.0)
    }

    /// The standard deviation.
    pub fn deviation(&self) -> f64 {
        (self.squares / self.count.max(1.0) - self.mean().powi(2)).max(0.0).sqrt()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_are_summarised() {
        let mut trips = RoundTrips::default();
        assert_eq!([trips.mean(), trips.deviation()], [0.0, 0.0]);
        [3, 1].into_iter().for_each(|seconds| trips.add(Duration::from_secs(seconds)));
        let summary = [trips.latest, trips.minimum, trips.maximum, trips.mean(), trips.deviation()];
        assert_eq!(summary, [1e3, 1e3, 3e3, 2e3, 1e3]);
    }
}

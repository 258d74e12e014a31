//! A histogram of latencies.

use std::time::Duration;

/// Quantiles are accurate to better than 1 %. A third digit would make the histogram of every connection about eight
/// times as large.
const SIGNIFICANT_DIGITS: u8 = 2;

/// Longer durations are recorded as this one.
const DURATION_MAX: Duration = Duration::from_secs(3600);

/// Counts durations, in nanoseconds. Recording never allocates.
#[derive(Clone)]
pub struct Histogram(hdrhistogram::Histogram<u64>);

impl Histogram {
    /// An empty histogram.
    pub fn new() -> Self {
        let counts = hdrhistogram::Histogram::new_with_max(DURATION_MAX.as_nanos() as u64, SIGNIFICANT_DIGITS);
        Self(counts.expect("the bounds are valid"))
    }

    /// Counts one duration.
    pub fn record(&mut self, duration: Duration) {
        self.0.saturating_record(duration.min(DURATION_MAX).as_nanos() as u64);
    }

    /// Adds the counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        self.0.add(&other.0).expect("all histograms have the same bounds");
    }

    /// The number of recorded durations.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// The duration at a quantile between 0 and 1, or zero if the histogram is empty.
    pub fn quantile(&self, quantile: f64) -> Duration {
        assert!((0.0..=1.0).contains(&quantile), "a quantile is between 0 and 1");
        Duration::from_nanos(self.0.value_at_quantile(quantile))
    }
}

impl Default for Histogram {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_a_known_distribution() {
        let mut histogram = Histogram::new();
        for microseconds in 1..=1000 {
            histogram.record(Duration::from_micros(microseconds));
        }
        let near = |part, wanted: f64| {
            let got = histogram.quantile(part).as_secs_f64() * 1e6;
            assert!((got - wanted).abs() <= wanted / 100.0, "{part}: {got} is not {wanted}");
        };
        near(0.5, 500.0);
        near(0.99, 990.0);
        near(1.0, 1000.0);
        near(0.0, 1.0);
        assert_eq!(histogram.count(), 1000);
    }

    #[test]
    fn histograms_merge_and_clamp_long_durations() {
        let (mut one, mut other) = (Histogram::new(), Histogram::new());
        assert_eq!(one.quantile(0.99), Duration::ZERO);
        one.record(Duration::from_nanos(5));
        other.record(Duration::from_secs(u64::MAX));
        one.merge(&other);
        assert_eq!(one.count(), 2);
        assert_eq!(one.quantile(0.5), Duration::from_nanos(5));
        assert!(one.quantile(1.0) >= DURATION_MAX);
    }
}

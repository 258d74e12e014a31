//! The rate, the intervals and the clock of a run.

use std::ops::Range;
use std::time::{Duration, Instant};
use tokio::time::{Interval, MissedTickBehavior};

/// The sizes of values.
pub const VALUE_BYTES: Range<usize> = 1_000..5_000;
/// The size of a segment of the write-ahead log or the revision log, rounded up.
pub const SEGMENT_BYTES: u64 = 64 << 20;
/// The longest wait for something that must happen. It outlasts stalls of the machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// The pause after a failed request.
pub const PAUSE: Duration = Duration::from_millis(200);

/// The parameters of a run.
#[derive(Clone, Copy)]
pub struct Plan {
    start: Instant,
    /// How long the load lasts.
    pub duration: Duration,
    /// Txns per second.
    pub rate: u32,
    /// The time between restarts. Most other intervals are fractions of it.
    pub period: Duration,
}

impl Plan {
    /// A run that starts now.
    pub fn new(minutes: u32, rate: u32) -> Plan {
        let duration = Duration::from_secs(60) * minutes;
        let period = (duration / 18).clamp(Duration::from_secs(20), Duration::from_secs(200));
        Plan { start: Instant::now(), duration, rate, period }
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// The current quarter of the run, from 0. The first is the warm-up.
    pub fn quarter(&self) -> usize {
        (4 * self.elapsed().as_millis() / self.duration.as_millis()) as usize
    }

    /// Whether the load has to stop.
    pub fn is_over(&self) -> bool {
        self.elapsed() >= self.duration
    }

    /// Whether a quarter fills fewer than two segments. It may then show only the rising part of a saw-tooth.
    pub fn is_short(&self) -> bool {
        let value_bytes = VALUE_BYTES.start.midpoint(VALUE_BYTES.end) as u64;
        self.duration.as_secs() / 4 * u64::from(self.rate) * value_bytes < 2 * SEGMENT_BYTES
    }

    /// The value of `--snapshot-count`: the txns of half a period, and at most the default.
    pub fn snapshot_count(&self) -> u64 {
        (self.period.as_secs() / 2 * u64::from(self.rate)).min(10_000)
    }

    /// Waits for the next tick. Returns false once the run is over.
    pub async fn tick(&self, ticks: &mut Interval) -> bool {
        self.until_over(ticks.tick()).await;
        !self.is_over()
    }

    /// Waits for an event, but not beyond the end of the run.
    pub async fn until_over(&self, event: impl Future) {
        let _ = tokio::time::timeout_at((self.start + self.duration).into(), event).await;
    }
}

/// Ticks that begin after one interval, and are not made up for after a stall.
pub fn every(interval: Duration) -> Interval {
    let mut ticks = tokio::time::interval_at((Instant::now() + interval).into(), interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

//! Limits the processor and disk time of a snapshot while the member applies writes.
//!
//! The snapshot runs in short slices with a pause after each. The pause grows with the rate of writes, so a lightly
//! loaded member sends at nearly full speed. A lower thread priority would not be enough: it limits neither disk reads
//! nor the work of the edge thread that sends the image.

use member::ids::Index;
use std::time::{Duration, Instant};

/// The minimum working time between two pauses. It is well below the latency of a write.
const SLICE_MIN: Duration = Duration::from_micros(50);
/// A longer slice counts only this much, because it has mostly waited for the disk or a processor.
const SLICE_MAX: Duration = Duration::from_micros(500);
/// At this many entries per second, a pause is as long as its slice. Below it there are no pauses.
const ENTRIES_PER_FACTOR: f64 = 1000.0;
/// The longest pause as a multiple of its slice. It lets a snapshot finish under any load.
const FACTOR_MAX: u32 = 16;
/// The period over which the rate of entries is measured.
const WINDOW: Duration = Duration::from_millis(50);

/// Decides when a snapshot pauses. `F` returns the member's applied index.
pub struct Throttle<F> {
    applied: F,
    /// The time and the applied index at the start of the current window.
    window_start: (Instant, Index),
    slice_start: Instant,
    factor: u32,
}

impl<F: Fn() -> Index> Throttle<F> {
    /// Starts the first slice.
    pub fn new(applied: F) -> Self {
        let now = Instant::now();
        Throttle { window_start: (now, applied()), applied, slice_start: now, factor: 0 }
    }

    /// Sleeps if a pause is due. Call it after each small unit of work.
    pub fn pace(&mut self) {
        if let Some(pause) = self.pause(Instant::now()) {
            std::thread::sleep(pause);
            self.slice_start = Instant::now();
        }
    }

    /// Runs `wait` without counting its time as work.
    pub fn exclude<T>(&mut self, wait: impl FnOnce() -> T) -> T {
        let started = Instant::now();
        let result = wait();
        self.slice_start += started.elapsed();
        result
    }

    fn pause(&mut self, now: Instant) -> Option<Duration> {
        let worked = now.duration_since(self.slice_start);
        if worked < SLICE_MIN {
            return None;
        }
        self.slice_start = now;
        self.update_factor(now);
        (self.factor > 0).then(|| worked.min(SLICE_MAX) * self.factor)
    }

    fn update_factor(&mut self, now: Instant) {
        let (started, first) = self.window_start;
        let elapsed = now.duration_since(started);
        if elapsed < WINDOW {
            return;
        }
        let applied = (self.applied)();
        let rate = applied.saturating_sub(first) as f64 / elapsed.as_secs_f64();
        // The factor falls slowly. Writes that have stalled must not be slowed further.
        self.factor = ((rate / ENTRIES_PER_FACTOR) as u32).clamp(self.factor.saturating_sub(1), FACTOR_MAX);
        self.window_start = (now, applied);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn pauses_follow_the_rate_of_entries() {
        let applied = Cell::new(7);
        let mut throttle = Throttle::new(|| applied.get());
        let mut now = throttle.slice_start;
        let mut pause_after = |micros, entries| {
            now += Duration::from_micros(micros);
            applied.set(applied.get() + entries);
            throttle.pause(now).map(|pause| pause.as_micros())
        };
        assert_eq!(pause_after(1_000_000, 999), None, "the load is light");
        assert_eq!(pause_after(1_000_000, 2_000), Some(1_000));
        assert_eq!(pause_after(30, 0), None, "the slice is not over");
        assert_eq!(pause_after(30, 0), Some(120));
        assert_eq!(pause_after(50_000, 0), Some(500), "the factor falls by one in each window");
        assert_eq!(pause_after(50_000, 0), None);
        assert_eq!(pause_after(50_000, 1_000_000), Some(8_000), "pauses are bounded");
    }
}

//! Limits the processor and disk time of a snapshot while the member applies writes.
//!
//! The snapshot runs in short slices with a pause after each. A lower thread priority would not be enough: it limits
//! neither disk reads nor the work of the edge thread that sends the image.

use member::ids::Index;
use std::time::{Duration, Instant};

/// The minimum working time between two pauses. It is well below the latency of a write.
const SLICE: Duration = Duration::from_micros(50);
/// The length of a pause as a multiple of the preceding slice. A snapshot gets about a fifth of one core.
const PAUSE_FACTOR: u32 = 4;
/// The longest pause. A long slice has mostly waited for the disk or a processor.
const PAUSE_MAX: Duration = Duration::from_millis(2);
/// After this time without an applied entry, the snapshot runs at full speed.
const IDLE_AFTER: Duration = Duration::from_millis(10);

/// Decides when a snapshot pauses. `F` returns the member's applied index.
pub struct Throttle<F> {
    applied: F,
    last_applied: Index,
    slice_start: Instant,
    busy_until: Instant,
}

impl<F: Fn() -> Index> Throttle<F> {
    /// Starts the first slice.
    pub fn new(applied: F) -> Self {
        let now = Instant::now();
        Throttle { last_applied: applied(), applied, slice_start: now, busy_until: now }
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
        if worked < SLICE {
            return None;
        }
        self.slice_start = now;
        let applied = (self.applied)();
        if applied != self.last_applied {
            (self.last_applied, self.busy_until) = (applied, now + IDLE_AFTER);
        }
        (now < self.busy_until).then(|| PAUSE_MAX.min(worked * PAUSE_FACTOR))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn a_snapshot_pauses_only_while_entries_are_applied() {
        let applied = Cell::new(7);
        let mut throttle = Throttle::new(|| applied.get());
        let mut now = throttle.slice_start;
        let mut pause_after = |micros| {
            now += Duration::from_micros(micros);
            throttle.pause(now).map(|pause| pause.as_micros())
        };
        assert_eq!(pause_after(100), None, "the member is idle");
        applied.set(8);
        assert_eq!(pause_after(30), None, "the slice is not over");
        assert_eq!(pause_after(30), Some(240));
        assert_eq!(pause_after(5_000), Some(2_000), "pauses are bounded");
        assert_eq!(pause_after(5_000), None, "the member is idle again");
    }
}

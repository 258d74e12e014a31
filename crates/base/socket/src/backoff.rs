//! Exponential backoff. The caller sleeps, adds jitter, and decides when to begin again.

use std::time::Duration;

/// Even one nanosecond reaches [`Duration::MAX`] after this many doublings.
const DOUBLINGS_MAX: usize = 94;

/// The bounds of a pause that doubles.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The first pause.
    pub min: Duration,
    /// The longest pause. It also applies if `min` is longer.
    pub max: Duration,
}

impl Backoff {
    /// The pause that follows `previous`, which is zero before the first one.
    pub fn after(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).max(self.min).min(self.max)
    }

    /// The pause with this number, from 0.
    pub fn nth(self, number: usize) -> Duration {
        (0..=number.min(DOUBLINGS_MAX)).fold(Duration::ZERO, |pause, _| self.after(pause))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_within_their_bounds() {
        let seconds = Duration::from_secs;
        let backoff = Backoff { min: seconds(3), max: seconds(20) };
        assert_eq!([0, 1, 2, 3, usize::MAX].map(|number| backoff.nth(number)), [3, 6, 12, 20, 20].map(seconds));
        assert_eq!([0, 1, 7, 99].map(|previous| backoff.after(seconds(previous))), [3, 3, 14, 20].map(seconds));
        assert_eq!(Backoff { min: seconds(30), ..backoff }.nth(0), seconds(20));
        assert_eq!(Backoff { min: Duration::from_nanos(1), max: Duration::MAX }.nth(usize::MAX), Duration::MAX);
    }
}

//! Counts wrong passwords, and derives how long the answer to the next one is delayed.
//!
//! A correct password does not reset a count. Otherwise a user's logins would help a guesser at the same address.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Keys share this many counters. None is ever evicted, so a guesser cannot reset one by trying other names.
const COUNTERS: u64 = 16_384;
/// The number of failures that are answered without delay.
const FAILURES_FREE: u32 = 10;
/// Each further failure adds this much delay.
const DELAY_STEP: Duration = Duration::from_millis(50);
/// Below etcdctl's timeout of two seconds, so that it still reports the wrong password.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// A count is reset after this time without a failure.
const RESET_AFTER: Duration = Duration::from_secs(60);

/// Recent failures by key, which is a keyed hash of source and user.
#[derive(Default)]
pub(super) struct Failures {
    counters: BTreeMap<u64, (u32, Instant)>,
}

impl Failures {
    /// Counts a failure, and returns the delay of its answer.
    pub fn record(&mut self, key: u64, now: Instant) -> Duration {
        let count = self.count(key, now).saturating_add(1);
        self.counters.insert(key % COUNTERS, (count, now));
        DELAY_STEP.saturating_mul(count.saturating_sub(FAILURES_FREE)).min(DELAY_MAX)
    }

    /// Whether the next failure will be delayed.
    pub fn is_guessing(&self, key: u64, now: Instant) -> bool {
        self.count(key, now) >= FAILURES_FREE
    }

    fn count(&self, key: u64, now: Instant) -> u32 {
        match self.counters.get(&(key % COUNTERS)) {
            Some(&(count, last)) if now.duration_since(last) < RESET_AFTER => count,
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_after_ten_failures_and_ends_after_a_pause() {
        let (mut failures, now) = (Failures::default(), Instant::now());
        let delays: Vec<u128> = (0..100).map(|_| failures.record(1, now).as_millis()).collect();
        assert_eq!([delays[9], delays[10], delays[11], delays[99]], [0, 50, 100, 1_000]);
        assert_eq!([1, 2].map(|key| failures.is_guessing(key, now)), [true, false]);
        assert_eq!(failures.record(1, now + RESET_AFTER), Duration::ZERO);
    }

    #[test]
    fn many_keys_take_bounded_memory_and_reset_no_count() {
        let (mut failures, now) = (Failures::default(), Instant::now());
        for key in [1; 10].into_iter().chain(2..2 * COUNTERS) {
            failures.record(key, now);
        }
        assert_eq!(failures.counters.len() as u64, COUNTERS);
        assert!(failures.is_guessing(1, now));
    }
}

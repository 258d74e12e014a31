//! Rate limits for repeated log lines.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The maximum number of kinds tracked at a time. Further kinds are suppressed, so that the log cannot be flooded.
const KINDS_MAX: usize = 64;

/// Allows one line per kind and interval, and counts the suppressed ones.
#[derive(Debug)]
pub struct Throttle {
    interval: Duration,
    logged: HashMap<String, (Instant, u64)>,
}

impl Throttle {
    /// Lines of one kind are logged at least `interval` apart.
    pub fn new(interval: Duration) -> Throttle {
        Throttle { interval, logged: HashMap::new() }
    }

    /// If a line of this kind may be logged now, returns the number suppressed since the last one.
    pub fn due(&mut self, kind: &str, now: Instant) -> Option<u64> {
        if let Some((last, suppressed)) = self.logged.get_mut(kind) {
            if now.duration_since(*last) < self.interval {
                *suppressed += 1;
                return None;
            }
            *last = now;
            return Some(std::mem::take(suppressed));
        }
        if self.logged.len() >= KINDS_MAX {
            let interval = self.interval;
            self.logged.retain(|_, (last, _)| now.duration_since(*last) < interval);
        }
        if self.logged.len() >= KINDS_MAX {
            return None;
        }
        self.logged.insert(kind.to_owned(), (now, 0));
        Some(0)
    }
}

/// Allows a fixed number of lines per second, of any kind.
#[derive(Debug)]
pub struct Quota {
    per_second: u32,
    start: Option<Instant>,
    used: u32,
}

impl Quota {
    /// Creates an unused quota.
    pub const fn new(per_second: u32) -> Quota {
        Quota { per_second, start: None, used: 0 }
    }

    /// Whether one more line may be logged now.
    pub fn take(&mut self, now: Instant) -> bool {
        if self.start.is_none_or(|start| now.duration_since(start) >= Duration::from_secs(1)) {
            (self.start, self.used) = (Some(now), 0);
        }
        self.used = self.used.saturating_add(1);
        self.used <= self.per_second
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(60);

    #[test]
    fn each_kind_is_logged_once_per_interval_and_the_rest_counted() {
        let (mut throttle, start) = (Throttle::new(INTERVAL), Instant::now());
        assert_eq!(throttle.due("a", start), Some(0));
        assert_eq!((1..5).filter_map(|_| throttle.due("a", start + INTERVAL / 2)).count(), 0);
        assert_eq!(throttle.due("b", start + INTERVAL / 2), Some(0), "another kind");
        assert_eq!(throttle.due("a", start + INTERVAL), Some(4));
        assert_eq!(throttle.due("a", start + 2 * INTERVAL), Some(0));
    }

    #[test]
    fn many_kinds_do_not_flood_the_log_and_are_forgotten() {
        let (mut throttle, start) = (Throttle::new(INTERVAL), Instant::now());
        let logged =
            |throttle: &mut Throttle, now| (0..1_000).filter_map(|n| throttle.due(&n.to_string(), now)).count();
        assert_eq!(logged(&mut throttle, start), KINDS_MAX);
        assert_eq!(logged(&mut throttle, start + INTERVAL / 2), 0);
        assert_eq!(logged(&mut throttle, start + INTERVAL), KINDS_MAX);
        assert!(throttle.logged.len() <= KINDS_MAX);
    }

    #[test]
    fn a_quota_resets_each_second() {
        let (mut quota, start) = (Quota::new(3), Instant::now());
        let mut taken = |now| (0..10).filter(|_| quota.take(now)).count();
        assert_eq!(taken(start), 3);
        assert_eq!(taken(start + Duration::from_millis(999)), 0);
        assert_eq!(taken(start + Duration::from_secs(1)), 3);
    }
}

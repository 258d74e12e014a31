//! Chooses the leases whose TTL is looked up. Events name a lease, but not its TTL.

use std::collections::VecDeque;
use std::time::Duration;

use foldhash::HashMap;
use proto::mvccpb::KeyValue;
use tokio::time::Instant;

/// The most leases that are remembered, and the most that wait. Older ones get the fallback TTL in a restore.
const LEASES_MAX: usize = 100_000;
const LOOKUPS_PER_SECOND_MAX: usize = 500;
const CONCURRENT_LOOKUPS_MAX: usize = 8;

pub struct Leases {
    /// When each lease was last queued.
    seen: HashMap<i64, Instant>,
    waiting: VecDeque<i64>,
    asked: Vec<i64>,
    /// The beginning of a second, and the lookups since.
    rate: (Instant, usize),
}

impl Leases {
    pub fn new(now: Instant) -> Leases {
        Leases { seen: HashMap::default(), waiting: VecDeque::new(), asked: Vec::new(), rate: (now, 0) }
    }

    /// An id can be revoked and granted again with another TTL. A new key therefore repeats a lookup after `interval`.
    pub fn see(&mut self, kv: &KeyValue, now: Instant, interval: Duration) {
        if kv.lease == 0 || self.seen.get(&kv.lease).is_some_and(|at| kv.version > 1 || now - *at < interval) {
            return;
        }
        if self.seen.len() == LEASES_MAX {
            self.seen.clear();
        }
        if self.waiting.len() >= LEASES_MAX {
            self.waiting.pop_front();
        }
        self.seen.insert(kv.lease, now);
        self.waiting.push_back(kv.lease);
    }

    /// The next lease to look up, if the limits allow it.
    pub fn next(&mut self, now: Instant) -> Option<i64> {
        if now - self.rate.0 >= Duration::from_secs(1) {
            self.rate = (now, 0);
        }
        if self.rate.1 == LOOKUPS_PER_SECOND_MAX || self.asked.len() == CONCURRENT_LOOKUPS_MAX {
            return None;
        }
        let id = self.waiting.pop_front()?;
        self.rate.1 += 1;
        self.asked.push(id);
        Some(id)
    }

    /// Ends a lookup. One that has failed is repeated, and pauses all until the next second.
    pub fn done(&mut self, id: i64, has_failed: bool) {
        if let Some(at) = self.asked.iter().position(|asked| *asked == id) {
            self.asked.swap_remove(at);
        }
        if has_failed {
            self.waiting.push_back(id);
            self.rate.1 = LOOKUPS_PER_SECOND_MAX;
        }
    }

    /// Repeats the lookups of a connection that has ended.
    pub fn ask_again(&mut self) {
        self.asked.drain(..).for_each(|id| self.waiting.push_front(id));
    }

    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn look_up_all(leases: &mut Leases, now: Instant) -> usize {
        std::iter::from_fn(|| leases.next(now).map(|id| leases.done(id, false))).count()
    }

    #[test]
    fn a_lease_is_looked_up_again_only_for_a_later_new_key() {
        let start = Instant::now();
        let mut leases = Leases::new(start);
        for (seconds, lease, version, lookups) in [(0, 0, 1, 0), (0, 7, 5, 1), (1, 7, 1, 0), (9, 7, 2, 0), (9, 7, 1, 1)]
        {
            let now = start + SECOND * seconds;
            leases.see(&KeyValue { lease, version, ..KeyValue::default() }, now, SECOND * 3);
            assert_eq!(look_up_all(&mut leases, now), lookups);
        }
    }

    #[test]
    fn lookups_have_a_limited_rate() {
        let now = Instant::now();
        let mut leases = Leases::new(now);
        (1..=700).for_each(|lease| leases.see(&KeyValue { lease, ..KeyValue::default() }, now, SECOND));
        assert_eq!([look_up_all(&mut leases, now), look_up_all(&mut leases, now + SECOND)], [500, 200]);
    }
}

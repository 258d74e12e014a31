//! Recognises a refused call when its client repeats it on the same connection. Attempts carry no number, so this is a
//! guess from the request, its deadline and the time. A wrong guess makes a call wait here, as it would with etcd.

use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;
use tokio::time::Instant;

/// etcd's client waits 25 ms ± 10% between two attempts at its only endpoint.
pub(super) const GAP_MIN: Duration = Duration::from_millis(20);
pub(super) const GAP_MAX: Duration = Duration::from_millis(100);
/// Attempts may be this far apart if a deadline identifies their call, or if their client backs off.
const LONG_GAP_MAX: Duration = Duration::from_millis(750);
/// The deadlines of the attempts of one call differ by the jitter of the network.
const DEADLINE_JITTER: Duration = Duration::from_millis(15);
/// The calls of a connection whose attempts are tracked.
const CALLS_MAX: usize = 1024;

/// Consecutive attempts with the same request and deadline.
#[derive(Clone, Copy)]
pub(super) struct Attempts {
    hash: u64,
    deadline: Option<Instant>,
    pub first: Instant,
    pub last: Instant,
    pub repetitions: u32,
    /// When one of them was first let in.
    admitted: Option<Instant>,
}

impl Attempts {
    pub fn new(request: impl Hash, deadline: Option<Instant>, now: Instant) -> Attempts {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(request);
        Attempts { hash, deadline, first: now, last: now, repetitions: 0, admitted: None }
    }

    fn continues_with(&self, next: &Attempts) -> bool {
        let (has_same_deadline, gap_max) = match (self.deadline, next.deadline) {
            (Some(one), Some(other)) => (one.max(other) - one.min(other) < DEADLINE_JITTER, LONG_GAP_MAX),
            // A backoff begins with short pauses. A client that polls has long ones from the start.
            (one, other) => (one == other, (3 * (self.last - self.first)).clamp(GAP_MAX, LONG_GAP_MAX)),
        };
        // All calls that repeat have returned soon after that. Later ones are new, and may have another endpoint.
        let is_open = self.admitted.is_none_or(|at| next.first.saturating_duration_since(at) < GAP_MAX);
        self.hash == next.hash
            && is_open
            && has_same_deadline
            && next.first.saturating_duration_since(self.last) < gap_max
    }
}

/// The latest refusals of a connection, newest first.
#[derive(Default)]
pub(super) struct Refusals(Mutex<VecDeque<Attempts>>);

impl Refusals {
    /// Records an attempt. Returns the earlier attempts of its call, or `new` if there are none. Concurrent calls with
    /// equal requests share a record, so it outlasts the admission of one.
    pub fn record(&self, new: Attempts) -> Attempts {
        let earlier = self.lock().iter().copied().find(|earlier| earlier.continues_with(&new));
        let earlier =
            earlier.map_or(new, |earlier| Attempts { repetitions: earlier.repetitions.saturating_add(1), ..earlier });
        self.extend(earlier);
        earlier
    }

    /// Notes that the latest of these attempts was let in.
    pub fn admit(&self, attempts: Attempts) {
        self.extend(Attempts { admitted: attempts.admitted.or(Some(Instant::now())), ..attempts });
    }

    /// Notes that the latest of these attempts has lasted until now.
    pub fn extend(&self, attempts: Attempts) {
        let mut calls = self.lock();
        calls.retain(|other| (other.hash, other.first) != (attempts.hash, attempts.first));
        calls.truncate(CALLS_MAX - 1);
        calls.push_front(Attempts { last: Instant::now(), ..attempts });
    }

    /// Whether the same request was just refused, whatever its deadline.
    pub fn contains(&self, new: Attempts) -> bool {
        self.lock().iter().any(|earlier| earlier.hash == new.hash && new.first - earlier.last < LONG_GAP_MAX)
    }

    /// Whether another record would replace one whose call may still return.
    pub fn is_full(&self) -> bool {
        self.lock().get(CALLS_MAX - 1).is_some_and(|oldest| oldest.last.elapsed() < GAP_MAX)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Attempts>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_request_with_the_same_deadline_is_a_repetition() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let call = |request: u8, ms, deadline| Attempts::new(request, Some(at(deadline)), at(ms));
        let first = call(1, 0, 5000);
        assert!(first.continues_with(&call(1, 25, 4999)));
        assert!(!first.continues_with(&call(2, 25, 5000)));
        assert!(!first.continues_with(&call(1, 25, 5025)));
        assert!(!first.continues_with(&call(1, 750, 5000)));
    }

    #[test]
    fn steady_equal_calls_begin_anew_after_an_admission() {
        let start = Instant::now();
        let call = |ms| Attempts::new((), None, start + Duration::from_millis(ms));
        let admitted = Attempts { last: call(280).last, admitted: Some(call(200).last), ..call(0) };
        assert_eq!([290, 300].map(|ms| admitted.continues_with(&call(ms))), [true, false]);
    }

    #[test]
    fn without_a_deadline_a_backoff_is_a_repetition_and_polling_is_not() {
        let start = Instant::now();
        let call = |ms| Attempts::new((), None, start + Duration::from_millis(ms));
        assert!(!call(0).continues_with(&call(200)));
        assert!(Attempts { last: call(175).last, ..call(0) }.continues_with(&call(375)));
    }
}

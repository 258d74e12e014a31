//! Samples of recent unary calls, and the latest slow ones. Their number and their size are bounded.
//!
//! Each thread records its first calls of a second, and later ones with a falling probability. A sample has the inverse
//! of that probability as its weight, so sums of weights are unbiased. Of 100,000 calls a second, about 500 are
//! recorded. The others cost a random number.

use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The weight grows by one after this many calls of a thread in one second.
const CALLS_PER_WEIGHT: u32 = 64;
const SAMPLES_MAX: usize = 4096;
/// The period that the samples cover, unless there are too many.
const WINDOW: Duration = Duration::from_secs(5);
/// The number of slow calls that are kept, and for how long.
pub(super) const SLOW_MAX: usize = 50;
/// Under overload all calls are slow, and recording each would add to it.
const SLOW_PER_SECOND_MAX: u32 = 50;
const SLOW_WINDOW: Duration = Duration::from_secs(15 * 60);

/// A call that has ended.
pub(crate) struct Sample {
    pub ended: Instant,
    pub took: Duration,
    pub method: &'static proto::methods::Method,
    /// The first key of the request. Empty if it has none.
    pub key: Box<[u8]>,
    /// The end of its range, as on the wire. `None` if the exact keys are unknown.
    pub range_end: Option<Box<[u8]>>,
    /// The size of the request and the response.
    pub bytes: usize,
    pub client: String,
    /// The name of the gRPC code.
    pub outcome: &'static str,
}

/// A sample, and the number of calls that it stands for.
pub(super) type Weighted = (Arc<Sample>, u32);

/// The samples of a member, oldest first.
#[derive(Default)]
pub(crate) struct Samples {
    drawn: Mutex<VecDeque<Weighted>>,
    slow: Mutex<VecDeque<Arc<Sample>>>,
}

/// The calls of one thread in its current second.
#[derive(Clone, Copy)]
struct Second {
    end: Instant,
    calls: u32,
    slow_calls: u32,
}

thread_local! {
    static SECOND: Cell<Option<Second>> = const { Cell::new(None) };
}

/// How a call is recorded.
pub(crate) struct Drawn {
    /// Its weight, if it is a sample.
    pub weight: Option<u32>,
    /// Whether it is kept among the slow calls.
    pub is_slow: bool,
}

/// Decides about a call that ends now.
pub(crate) fn draw(now: Instant, is_slow: bool) -> Drawn {
    let current = SECOND.get().filter(|second| now < second.end);
    let Second { end, calls, slow_calls } =
        current.unwrap_or_else(|| Second { end: now + Duration::from_secs(1), calls: 0, slow_calls: 0 });
    SECOND.set(Some(Second { end, calls: calls + 1, slow_calls: slow_calls + u32::from(is_slow) }));
    let weight = 1 + calls / CALLS_PER_WEIGHT;
    Drawn {
        weight: (fastrand::u32(..weight) == 0).then_some(weight),
        is_slow: is_slow && slow_calls < SLOW_PER_SECOND_MAX,
    }
}

impl Samples {
    /// Records a call that was drawn, was slow, or both.
    pub(crate) fn record(&self, sample: Sample, Drawn { weight, is_slow }: Drawn) {
        let sample = Arc::new(sample);
        if is_slow {
            let mut slow = self.slow.lock();
            if slow.len() == SLOW_MAX {
                slow.pop_front();
            }
            slow.push_back(sample.clone());
        }
        if let Some(weight) = weight {
            let mut samples = self.drawn.lock();
            while samples.len() == SAMPLES_MAX
                || samples.front().is_some_and(|(it, _)| sample.ended - it.ended > WINDOW)
            {
                samples.pop_front();
            }
            samples.push_back((sample, weight));
        }
    }

    /// The recent samples, and the period that they cover.
    pub(super) fn recent(&self, now: Instant) -> (Vec<Weighted>, Duration) {
        let samples = self.drawn.lock();
        let oldest = if samples.len() == SAMPLES_MAX { samples.front() } else { None };
        let window = oldest.map_or(WINDOW, |(oldest, _)| (now - oldest.ended).clamp(Duration::from_millis(1), WINDOW));
        (samples.iter().filter(|(sample, _)| now - sample.ended <= window).cloned().collect(), window)
    }

    /// The recent slow calls.
    pub(super) fn slow(&self, now: Instant) -> Vec<Arc<Sample>> {
        let slow = self.slow.lock();
        slow.iter().filter(|sample| now - sample.ended <= SLOW_WINDOW).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_calls_are_counted_exactly_and_many_are_estimated_from_few_samples() {
        fastrand::seed(1);
        let start = Instant::now();
        let weights = |second, calls| {
            (0..calls).filter_map(|_| draw(start + Duration::from_secs(second), false).weight).collect()
        };
        let many: Vec<u32> = weights(0, 100_000);
        assert!(many.len() < 700, "{}", many.len());
        assert!(many.iter().sum::<u32>().abs_diff(100_000) < 25_000);
        assert_eq!(weights(1, 64), [1; 64]);
        let slow = (0..1000).filter(|_| draw(start + Duration::from_secs(2), true).is_slow);
        assert_eq!(slow.count(), SLOW_PER_SECOND_MAX as usize);
    }

    #[test]
    fn memory_is_bounded_and_the_period_shrinks_instead() {
        let (start, kept) = (Instant::now(), Samples::default());
        let at = |number| start + Duration::from_micros(100) * number;
        for number in 0..10_000 {
            let (method, took, client) = (&proto::methods::METHODS[0], Duration::ZERO, String::new());
            let sample = Sample {
                ended: at(number),
                took,
                method,
                key: [].into(),
                range_end: None,
                bytes: 0,
                client,
                outcome: "",
            };
            kept.record(sample, Drawn { weight: Some(1), is_slow: true });
        }
        let (samples, window) = kept.recent(at(10_000));
        assert_eq!((samples.len(), window), (SAMPLES_MAX, Duration::from_micros(100) * SAMPLES_MAX as u32));
        assert_eq!(kept.slow(at(10_000)).len(), SLOW_MAX);
        assert!(kept.recent(at(100_000)).0.is_empty() && kept.slow(at(10_000) + SLOW_WINDOW).is_empty());
    }
}

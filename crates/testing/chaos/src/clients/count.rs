//! Counts what a fault has cost one driver.

use super::driver::{Call, Kind};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A call fails unless it succeeds within this time.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// A serializable read may miss the puts of this period, because a healthy follower also lags.
const LAG_MAX: Duration = Duration::from_secs(1);

/// The name of the second count.
pub const NEW_CLIENTS: &str = "failed new clients";
/// The name of the third count.
pub const STALE_READS: &str = "stale reads";
/// The names of the [`Counts`].
pub const NAMES: [&str; 5] = ["failed calls", NEW_CLIENTS, STALE_READS, "lost leases", "broken watches"];

/// One count for each of [`NAMES`].
pub type Counts = [Count; 5];

/// How many of some attempts went wrong.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Count {
    pub bad: u32,
    pub all: u32,
}

impl FromIterator<bool> for Count {
    fn from_iter<I: IntoIterator<Item = bool>>(attempts: I) -> Count {
        let add = |count: Count, is_bad| Count { bad: count.bad + u32::from(is_bad), all: count.all + 1 };
        attempts.into_iter().fold(Count::default(), add)
    }
}

/// The failed calls, the failed new clients and the stale reads among the calls from index `first`.
pub fn calls(calls: &[Call], first: usize) -> [Count; 3] {
    let of = |kinds: &'static [Kind]| calls[first..].iter().filter(|call| kinds.contains(&call.kind));
    [
        of(&[Kind::Put, Kind::Get, Kind::Serializable]).map(has_failed).collect(),
        of(&[Kind::New]).map(has_failed).collect(),
        of(&[Kind::Get, Kind::Serializable]).map(|read| is_stale(read, calls)).collect(),
    ]
}

/// Whether a call has not succeeded in time.
pub fn has_failed(call: &Call) -> bool {
    call.answers.first().is_none_or(|answer| answer.at > call.started + TIMEOUT)
}

fn is_stale(read: &Call, calls: &[Call]) -> bool {
    let lag = if read.kind == Kind::Serializable { LAG_MAX } else { Duration::ZERO };
    let puts = calls.iter().filter(|call| call.kind == Kind::Put).flat_map(|put| &put.answers);
    let mut older = puts.filter(|put| put.at + lag < read.started);
    !has_failed(read) && older.any(|put| put.number > read.answers[0].number)
}

/// Whether the watch at this index lacks the event of a later put that was acknowledged.
pub fn misses_events(calls: &[Call], watch: usize) -> bool {
    let mut puts = calls[watch..].iter().filter(|call| call.kind == Kind::Put).flat_map(|put| &put.answers);
    puts.any(|put| calls[watch].answers.iter().all(|event| event.number != put.number))
}

#[cfg(test)]
mod tests {
    use super::super::driver::Answer;
    use super::*;
    use std::time::Instant;

    /// A kind, the second at which it starts, and the second and revision of each answer.
    type Step = (Kind, f64, &'static [(f64, i64)]);

    fn record(steps: &[Step]) -> Vec<Call> {
        let start = Instant::now();
        let time = |seconds| start + Duration::from_secs_f64(seconds);
        let answer = |&(at, number): &(f64, i64)| Answer { at: time(at), number, member: 1 };
        let call = |&(kind, started, answers): &Step| Call {
            kind,
            started: time(started),
            answers: answers.iter().map(answer).collect(),
            error: None,
        };
        steps.iter().map(call).collect()
    }

    #[test]
    fn late_and_missing_answers_are_failures() {
        let record = record(&[
            (Kind::Put, 0.0, &[]),
            (Kind::Put, 1.0, &[(5.9, 2)]),
            (Kind::Put, 1.0, &[(6.1, 3)]),
            (Kind::Get, 1.0, &[]),
            (Kind::New, 1.0, &[]),
        ]);
        let expected = [Count { bad: 2, all: 3 }, Count { bad: 1, all: 1 }, Count { bad: 0, all: 1 }];
        assert_eq!(calls(&record, 1), expected);
    }

    #[test]
    fn only_a_serializable_read_may_lag_and_only_briefly() {
        let stale = |read| calls(&record(&[(Kind::Put, 0.0, &[(1.0, 7)]), read]), 0)[2].bad;
        assert_eq!(stale((Kind::Serializable, 1.5, &[(3.0, 6)])), 0);
        assert_eq!(stale((Kind::Serializable, 2.5, &[(3.0, 6)])), 1);
        assert_eq!(stale((Kind::Serializable, 2.5, &[(3.0, 7)])), 0);
        assert_eq!(stale((Kind::Get, 1.5, &[(3.0, 6)])), 1);
    }

    #[test]
    fn a_watch_needs_every_later_put() {
        let misses = |events| {
            let put = |answers| -> Step { (Kind::Put, 0.0, answers) };
            let steps: [Step; 4] = [put(&[(0.0, 2)]), (Kind::Watch, 0.0, events), put(&[(1.0, 3)]), put(&[(1.0, 4)])];
            misses_events(&record(&steps), 1)
        };
        assert!(!misses(&[(0.0, 0), (2.0, 3), (2.0, 4)]));
        assert!(misses(&[(0.0, 0), (2.0, 4)]));
    }
}

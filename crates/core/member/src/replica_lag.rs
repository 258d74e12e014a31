//! How far each replica is behind a voter.
//!
//! A replica that is cut off cannot know what it misses, so the voters measure. They compare revisions, and use only
//! their own clocks.

use crate::ids::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Beyond this many samples, every second one is dropped. A long lag is then known less precisely.
const SAMPLES_MAX: usize = 1 << 16;

/// What a replica lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The number of revisions. `None` if the replica has never answered this voter.
    pub revisions: Option<u64>,
    /// The time for which the voter has had the oldest of them, or else has asked in vain.
    pub time: Duration,
}

/// What is known about a replica.
#[derive(Clone, Copy, Debug)]
enum Known {
    /// The revision in its last answer.
    Revision(i64),
    /// It has not answered since this time, when it was first asked.
    Nothing(Duration),
}

/// What a voter remembers between measurements.
#[derive(Debug, Default)]
pub struct Meter {
    /// The voter's revisions that a replica may lack, each with the time at which it was first seen. Both ascend.
    samples: Vec<(i64, Duration)>,
    replicas: BTreeMap<MemberId, Known>,
}

impl Meter {
    /// Takes the voter's revision at the time `now`, and the answers that it has then got from all replicas.
    pub fn measure(&mut self, now: Duration, own: i64, answers: &[(MemberId, Option<i64>)]) -> BTreeMap<MemberId, Lag> {
        let known = |&(id, answer): &(MemberId, Option<i64>)| {
            let earlier = self.replicas.get(&id).copied().unwrap_or(Known::Nothing(now));
            (id, answer.map_or(earlier, Known::Revision))
        };
        self.replicas = answers.iter().map(known).collect();
        self.sample(now, own);

        self.replicas.iter().map(|(id, known)| (*id, self.lag(*known, now, own))).collect()
    }

    fn sample(&mut self, now: Duration, own: i64) {
        if self.samples.last().is_none_or(|(last, _)| own > *last) {
            if self.samples.len() == SAMPLES_MAX {
                self.samples = self.samples.iter().copied().step_by(2).collect();
            }
            self.samples.push((own, now));
        }

        let revision = |known: &Known| match known {
            Known::Revision(revision) => *revision,
            Known::Nothing(_) => 0,
        };
        let lowest = self.replicas.values().map(revision).min().unwrap_or(own);
        self.samples.drain(..self.samples_up_to(lowest));
    }

    fn lag(&self, known: Known, now: Duration, own: i64) -> Lag {
        match known {
            Known::Nothing(since) => Lag { revisions: None, time: now - since },
            Known::Revision(revision) => match self.samples.get(self.samples_up_to(revision)) {
                Some(&(_, since)) => Lag { revisions: Some(own.abs_diff(revision)), time: now - since },
                None => Lag { revisions: Some(0), time: Duration::ZERO },
            },
        }
    }

    fn samples_up_to(&self, revision: i64) -> usize {
        self.samples.partition_point(|(sampled, _)| *sampled <= revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The revisions, or -1, and the seconds of each replica. Their ids are their positions.
    fn measure(meter: &mut Meter, second: u64, own: i64, answers: &[Option<i64>]) -> Vec<(i64, u64)> {
        let answers: Vec<_> = (0..).map(MemberId).zip(answers.iter().copied()).collect();
        let lags = meter.measure(Duration::from_secs(second), own, &answers);
        lags.values().map(|lag| (lag.revisions.map_or(-1, u64::cast_signed), lag.time.as_secs())).collect()
    }

    #[test]
    fn the_lag_is_the_age_of_the_oldest_revision_that_a_replica_lacks() {
        let meter = &mut Meter::default();

        assert_eq!(measure(meter, 0, 10, &[Some(10), Some(12)]), [(0, 0), (0, 0)]);
        assert_eq!(measure(meter, 1, 20, &[Some(15), None]), [(5, 0), (8, 0)]);
        assert_eq!(measure(meter, 2, 30, &[Some(19), None]), [(11, 1), (18, 1)]);
        assert_eq!(measure(meter, 9, 30, &[Some(20), None]), [(10, 7), (18, 8)]);
        assert_eq!(measure(meter, 10, 30, &[Some(30), Some(30)]), [(0, 0), (0, 0)]);
    }

    #[test]
    fn a_silent_replica_lags_only_when_there_are_writes() {
        let meter = &mut Meter::default();

        assert_eq!(measure(meter, 0, 10, &[Some(10)]), [(0, 0)]);
        assert_eq!(measure(meter, 500, 10, &[None]), [(0, 0)]);
        assert_eq!(measure(meter, 501, 11, &[None]), [(1, 0)]);
        assert_eq!(measure(meter, 560, 11, &[None]), [(1, 59)]);
    }

    #[test]
    fn a_replica_that_has_never_answered_is_not_current() {
        let meter = &mut Meter::default();

        assert_eq!(measure(meter, 5, 10, &[None]), [(-1, 0)]);
        assert_eq!(measure(meter, 50, 10, &[None]), [(-1, 45)]);
        assert_eq!(measure(meter, 60, 10, &[Some(1)]), [(9, 55)]);
    }

    #[test]
    fn a_replica_that_stays_away_takes_bounded_memory() {
        let meter = &mut Meter::default();
        let last = 3 * SAMPLES_MAX as u64;

        measure(meter, 0, 0, &[Some(0)]);
        for second in 1..last {
            measure(meter, second, second.cast_signed(), &[None]);
        }
        assert_eq!(measure(meter, last, last.cast_signed(), &[None]), [(last.cast_signed(), last - 1)]);
        assert!(meter.samples.len() <= SAMPLES_MAX);
    }
}

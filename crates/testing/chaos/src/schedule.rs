//! Derives the kinds, times, durations and targets of faults from one seed.
//!
//! The schedule depends only on the seed, the length and `--same-members`. The reaction of real processes is
//! not reproducible.

use crate::faults::{KINDS, Kind};
use fastrand::Rng;
use std::time::Duration;

/// Time of the first fault. The load is running by then.
const FIRST: Duration = Duration::from_secs(2);
/// The longest gap between the starts of two faults. Faults often last longer, so they overlap.
const GAP_MAX_MS: u64 = 3_000;
/// The duration of a fault.
const DURATION_MS: std::ops::Range<u64> = 300..6_000;
/// From this run length on, one in eight eligible faults is long. Long faults do not overlap: with two of three members
/// down there is nothing to check.
const LONG_RUN: Duration = Duration::from_secs(240);
const LONG_DURATION_MS: std::ops::Range<u64> = 10_000..60_000;
/// The fault-free time at the end of the schedule.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// After the schedule, each of these kinds isolates the leader once. The other members have a new leader for most of
/// the duration, and the old one must not give stale responses.
const ISOLATION_KINDS: [&str; 2] = ["leader stopped (SIGSTOP)", "leader isolated"];
const SOLO_DURATION: Duration = Duration::from_secs(4);
const SOLO_INTERVAL: Duration = Duration::from_secs(7);

/// A scheduled fault.
#[derive(Clone, Copy)]
pub struct Planned {
    /// Its start, relative to the start of the load.
    pub at: Duration,
    /// Its kind.
    pub kind: &'static Kind,
    /// How long it lasts.
    pub duration: Duration,
    /// Determines the targets and other parameters.
    pub seed: u64,
}

/// Draws the faults of a run. Every enabled kind occurs once before any is repeated.
pub fn draw(seed: u64, length: Duration, same_members: bool) -> Vec<Planned> {
    let mut rng = Rng::with_seed(seed);
    let possible: Vec<&'static Kind> = enabled(same_members).collect();
    let (mut deck, mut plan, mut at, mut long_until) = (Vec::new(), Vec::new(), FIRST, FIRST);
    while at + QUIET_PERIOD < length {
        if deck.is_empty() {
            deck.clone_from(&possible);
            rng.shuffle(&mut deck);
        }
        let Some(kind) = deck.pop() else { break };
        let long = length >= LONG_RUN && kind.may_be_long && at >= long_until && rng.u8(0..8) == 0;
        let duration = Duration::from_millis(rng.u64(if long { LONG_DURATION_MS } else { DURATION_MS }));
        if long {
            long_until = at + duration;
        }
        let left = (length - QUIET_PERIOD).saturating_sub(at);
        plan.push(Planned { at, kind, duration: duration.min(left), seed: rng.u64(..) });
        at += Duration::from_millis(rng.u64(200..GAP_MAX_MS));
    }
    plan
}

/// Reschedules required kinds whose effects were masked by other faults. Each now runs alone, with a new seed.
pub fn retries(kinds: &[&'static Kind], seed: u64, after: Duration) -> Vec<Planned> {
    let mut rng = Rng::with_seed(seed);
    let times = (0..).map(|number| after + QUIET_PERIOD + SOLO_INTERVAL * number);
    let planned = times.zip(kinds);
    planned.map(|(at, &kind)| Planned { at, kind, duration: SOLO_DURATION, seed: rng.u64(..) }).collect()
}

/// The final leader isolations. They start no earlier than `length`, and after a quiet period that follows `after`.
pub fn leader_isolations(length: Duration, after: Duration) -> Vec<Planned> {
    let begin = length.max(after + QUIET_PERIOD);
    let kinds = KINDS.iter().filter(|kind| ISOLATION_KINDS.contains(&kind.name));
    let times = (0..).map(|number| begin + SOLO_INTERVAL * number);
    times.zip(kinds).map(|(at, kind)| Planned { at, kind, duration: SOLO_DURATION, seed: 0 }).collect()
}

/// The kinds that a run may inject.
pub fn enabled(same_members: bool) -> impl Iterator<Item = &'static Kind> {
    KINDS.iter().filter(move |kind| !(same_members && kind.changes_members))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn summary(plan: &[Planned]) -> Vec<(Duration, &'static str, Duration, u64)> {
        plan.iter().map(|planned| (planned.at, planned.kind.name, planned.duration, planned.seed)).collect()
    }

    #[test]
    fn the_same_seed_gives_the_same_schedule() {
        let length = Duration::from_secs(60);
        let plan = draw(7, length, false);
        assert_eq!(summary(&plan), summary(&draw(7, length, false)));
        assert_ne!(summary(&plan), summary(&draw(8, length, false)));
    }

    #[test]
    fn a_minute_has_every_kind_and_ends_without_faults() {
        for seed in 0..50 {
            let length = Duration::from_secs(60);
            let plan = draw(seed, length, false);
            let names: BTreeSet<&str> = plan.iter().map(|planned| planned.kind.name).collect();
            assert!(plan.len() >= 20, "seed {seed}: {names:?}");
            assert!(names.len() >= KINDS.len().min(plan.len()), "seed {seed}: {names:?}");
            assert!(plan.iter().all(|planned| planned.at + planned.duration + QUIET_PERIOD <= length), "seed {seed}");
        }
    }

    #[test]
    fn final_leader_isolations_overlap_no_other_fault() {
        let length = Duration::from_secs(60);
        let last = leader_isolations(length, length - QUIET_PERIOD);
        assert_eq!(summary(&last).iter().map(|(_, name, ..)| *name).collect::<Vec<_>>(), ISOLATION_KINDS);
        assert!(last.iter().all(|planned| planned.at >= length));
        assert!(last[0].at + last[0].duration < last[1].at);
    }

    #[test]
    fn faults_without_effect_are_retried_alone() {
        let after = Duration::from_secs(57);
        let plan = retries(&[&KINDS[3], &KINDS[20]], 7, after);
        assert_eq!(plan.iter().map(|planned| planned.kind.name).collect::<Vec<_>>(), [KINDS[3].name, KINDS[20].name]);
        assert!(plan[0].at >= after + QUIET_PERIOD, "earlier targets have recovered");
        let end = plan[1].at + plan[1].duration;
        assert!(plan[0].at + plan[0].duration + QUIET_PERIOD <= plan[1].at);
        assert!(
            leader_isolations(Duration::from_secs(60), end)[0].at >= end + QUIET_PERIOD,
            "there is time to elect a leader"
        );
        assert_ne!(plan[0].seed, retries(&[&KINDS[3]], 8, after)[0].seed, "new targets are chosen");
        assert!(retries(&[], 7, after).is_empty());
    }

    #[test]
    fn long_faults_do_not_overlap() {
        let mut long = 0;
        for seed in 0..50 {
            let plan = draw(seed, Duration::from_secs(300), false);
            let mut until = Duration::ZERO;
            for planned in plan.iter().filter(|planned| planned.duration > Duration::from_secs(6)) {
                assert!(planned.at >= until, "seed {seed}: {:?}", summary(&plan));
                until = planned.at + planned.duration;
                long += 1;
            }
        }
        assert!(long > 100, "{long} long pauses in 50 runs");
    }

    #[test]
    fn membership_changes_can_be_disabled() {
        let plan = draw(1, Duration::from_secs(600), true);
        assert!(plan.iter().all(|planned| !planned.kind.changes_members));
        assert!(plan.len() > KINDS.len());
        assert!(plan.iter().any(|planned| planned.duration > Duration::from_secs(10)), "some pauses are long");
    }
}

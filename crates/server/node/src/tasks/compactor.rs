//! Automatic compaction, with the rules and intervals of etcd's `v3compactor`.
//!
//! Every member samples revisions, but only the leader compacts. A new leader can therefore continue the schedule, and
//! history is retained for the configured time.

use crate::handle::{Error, Handle};
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use store::Refusal;

/// The check interval in mode `revision`.
const REVISION_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// In mode `periodic`, history is compacted at least this often.
const PERIOD_MAX: Duration = Duration::from_secs(3600);
/// The number of checks per period.
const CHECKS_PER_PERIOD: u32 = 10;
/// The minimum check interval.
const INTERVAL_MIN: Duration = Duration::from_millis(1);

/// History that is kept; older revisions are compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keep the history of this period.
    Period(Duration),
    /// Keep this many revisions.
    Revisions(i64),
}

/// Compacts for as long as the member runs.
pub async fn auto_compact(handle: Handle, retention: Retention) {
    let mut plan = Plan::new(retention, Instant::now());
    loop {
        plan.sample(handle.view().revision());
        tokio::time::sleep(plan.check_interval()).await;
        if !handle.leads() {
            continue;
        }
        let Some(revision) = plan.due(handle.view().revision(), Instant::now()) else { continue };
        if compact(&handle, revision, retention).await {
            plan.done(revision, Instant::now());
        }
    }
}

/// Compacts to `revision`. Returns whether the history up to it is now compacted.
async fn compact(handle: &Handle, revision: i64, retention: Retention) -> bool {
    let started = Instant::now();
    let mode = if matches!(retention, Retention::Period(_)) { "periodic" } else { "revision" };
    tracing::info!(revision, ?retention, "starting auto {mode} compaction");
    let compaction = CompactionRequest { revision, physical: false };
    let request = InternalRaftRequest { compaction: Some(compaction), ..InternalRaftRequest::default() };
    match handle.propose(request).await {
        Ok(_) | Err(Error::Refused(Refusal::Compacted)) => {
            tracing::info!(revision, ?retention, took = ?started.elapsed(), "completed auto {mode} compaction");
            true
        }
        Err(error) => {
            tracing::warn!(revision, ?retention, error = %error, "failed auto {mode} compaction");
            false
        }
    }
}

/// When to compact, and to which revision.
#[derive(Debug)]
struct Plan {
    retention: Retention,
    /// The revisions at the most recent checks, oldest first. Used in mode `periodic`.
    samples: VecDeque<i64>,
    /// The revision and time of the last compaction. Initially 0 and the member's start time.
    last: (i64, Instant),
}

impl Plan {
    fn new(retention: Retention, now: Instant) -> Plan {
        Plan { retention, samples: VecDeque::new(), last: (0, now) }
    }

    fn check_interval(&self) -> Duration {
        match self.retention {
            Retention::Revisions(_) => REVISION_INTERVAL,
            Retention::Period(period) => (period.min(PERIOD_MAX) / CHECKS_PER_PERIOD).max(INTERVAL_MIN),
        }
    }

    /// Records the current revision. Called before each check.
    fn sample(&mut self, revision: i64) {
        let Retention::Period(period) = self.retention else { return };
        self.samples.push_back(revision);
        let kept = period.as_nanos() / self.check_interval().as_nanos() + 1;
        if self.samples.len() as u128 > kept {
            self.samples.pop_front();
        }
    }

    /// The revision to compact to, if a compaction is due.
    fn due(&self, current: i64, now: Instant) -> Option<i64> {
        let (last, at) = self.last;
        let revision = match self.retention {
            Retention::Revisions(kept) => current - kept,
            Retention::Period(period) => {
                // The first compaction waits for a full retention period.
                let every = if last == 0 { period } else { period.min(PERIOD_MAX) };
                let oldest = *self.samples.front()?;
                (now.duration_since(at) >= every).then_some(oldest)?
            }
        };
        (revision > 0 && revision != last).then_some(revision)
    }

    fn done(&mut self, revision: i64, now: Instant) {
        self.last = (revision, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minute and revision of each compaction within `hours`, with one write per minute.
    fn compactions(retention: Retention, hours: u64) -> Vec<(u64, i64)> {
        let start = Instant::now();
        let mut plan = Plan::new(retention, start);
        let (mut passed, mut seen) = (Duration::ZERO, Vec::new());
        let revision = |passed: Duration| 1 + (passed.as_secs() / 60).cast_signed();
        while passed < Duration::from_secs(hours * 3600) {
            plan.sample(revision(passed));
            passed += plan.check_interval();
            if let Some(due) = plan.due(revision(passed), start + passed) {
                seen.push((passed.as_secs() / 60, due));
                plan.done(due, start + passed);
            }
        }
        seen
    }

    #[test]
    fn period_below_an_hour_compacts_once_per_period() {
        let period = Retention::Period(Duration::from_secs(30 * 60));
        assert_eq!(compactions(period, 2), [(30, 1), (60, 28), (90, 58), (120, 88)]);
    }

    #[test]
    fn longer_period_compacts_hourly_after_the_first_period() {
        let period = Retention::Period(Duration::from_secs(3 * 3600));
        assert_eq!(compactions(period, 6), [(180, 1), (240, 55), (300, 115), (360, 175)]);
    }

    #[test]
    fn configured_number_of_revisions_is_retained() {
        let seen = compactions(Retention::Revisions(100), 2);
        assert_eq!(seen, [(100, 1), (105, 6), (110, 11), (115, 16), (120, 21)]);
    }

    #[test]
    fn same_revision_is_not_compacted_twice() {
        let start = Instant::now();
        let mut plan = Plan::new(Retention::Revisions(10), start);
        assert_eq!(plan.due(10, start), None, "there is no older history");
        assert_eq!(plan.due(15, start), Some(5));
        plan.done(5, start);
        assert_eq!(plan.due(15, start), None);
    }
}

//! Adds up the outcomes of many runs.

use crate::check::queues::QueueSizes;
use crate::check::record::Counts;
use crate::ledger::FaultStats;
use crate::world::Outcome;

/// The totals of runs without violations.
#[derive(Debug, Default)]
pub struct Totals {
    /// The number of runs.
    pub runs: u64,
    /// How many of them ended without a majority.
    pub halted: u64,
    /// The simulated time.
    pub simulated_seconds: f64,
    /// How much of it was under faults and load.
    pub seconds_under_faults: f64,
    /// Statistics.
    pub counts: Counts,
    /// Fault statistics by kind.
    pub kinds: FaultStats,
    /// The peak queue sizes of any member.
    pub peak_queues: QueueSizes,
}

impl Totals {
    /// Adds a run.
    pub fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        self.halted += u64::from(outcome.halted);
        self.simulated_seconds += outcome.simulated as f64 / 1e6;
        self.seconds_under_faults += outcome.under_faults as f64 / 1e6;
        let (sum, one) = (&mut self.counts, outcome.counts);
        sum.asked += one.asked;
        sum.answered += one.answered;
        sum.faults += one.faults;
        sum.crashes += one.crashes;
        sum.partitions += one.partitions;
        sum.snapshots += one.snapshots;
        sum.catch_up_snapshots += one.catch_up_snapshots;
        sum.fetched += one.fetched;
        sum.elections += one.elections;
        sum.events += one.events;
        sum.progress += one.progress;
        sum.renewals += one.renewals;
        sum.revoked += one.revoked;
        sum.limit_hits.add(&one.limit_hits);
        sum.decisions.add(&one.decisions);
        sum.watches_revoked += one.watches_revoked;
        sum.watches_compacted += one.watches_compacted;
        sum.replaced += one.replaced;
        sum.repairs.add(&one.repairs);
        sum.indexed_starts += one.indexed_starts;
        self.kinds.add(&outcome.kinds);
        self.peak_queues.merge_max(&outcome.peak_queues);
    }

    /// Names what has not happened in any run. The checks of these things have passed without checking anything.
    pub fn never_happened(&self) -> Vec<&'static str> {
        let Counts { decisions, limit_hits, repairs, .. } = self.counts;
        let counts = [
            (self.counts.answered, "a response"),
            (self.counts.crashes, "a crash"),
            (self.counts.partitions, "a partition"),
            (self.counts.snapshots, "a snapshot"),
            (self.counts.catch_up_snapshots, "a snapshot under load after the faults"),
            (self.counts.fetched, "an entry from the retained log"),
            (self.counts.replaced, "a replaced member"),
            (repairs.from_log + repairs.from_peer, "a repaired store"),
            (repairs.rejoins, "a rejoin"),
            (self.counts.indexed_starts, "a start from an index file"),
            (self.counts.events, "a watch event"),
            (self.counts.progress, "a progress response"),
            (self.counts.watches_compacted, "a compacted watch"),
            (self.counts.watches_revoked, "a watch that loses its permission"),
            (self.counts.renewals, "a renewal"),
            (self.counts.revoked, "a revocation"),
            (decisions.allowed, "an allowed request"),
            (decisions.refused, "a refused request"),
            (decisions.outdated, "an old auth revision"),
            (limit_hits.batches, "a full batch"),
            (limit_hits.frames, "a full frame"),
            (limit_hits.tails, "a full tail"),
            (limit_hits.held, "too many held proposals"),
            (limit_hits.slices, "a full slice of history"),
            (limit_hits.paced, "a paced round"),
        ];
        counts.into_iter().filter(|(count, _)| *count == 0).map(|(_, name)| name).collect()
    }
}

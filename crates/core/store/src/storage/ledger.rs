//! Space accounting: the size of the log, and how much of it a sweep could reclaim.
//!
//! In a sealed segment only readable records are live. Frame headers, checkpoints, leases and rosters are needed only
//! while the segment is the last one. After that they are reclaimable, like dead records.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::revlog::segment::Segment;

/// Byte counts, updated incrementally so that reading them is cheap.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The bytes of dead records, by segment id.
    dead: BTreeMap<u32, u64>,
    sealed_bytes: u64,
    reclaimable_bytes: u64,
}

impl Ledger {
    pub(super) fn new<F>(dead: BTreeMap<u32, u64>, sealed: &[Arc<Segment<F>>]) -> Ledger {
        let mut ledger = Ledger { dead, ..Ledger::default() };
        ledger.recount(sealed);
        ledger
    }

    /// Recomputes the totals after segments have been replaced.
    pub(super) fn recount<F>(&mut self, sealed: &[Arc<Segment<F>>]) {
        self.sealed_bytes = 0;
        self.reclaimable_bytes = self.dead.values().sum();
        for segment in sealed {
            self.seal(segment);
        }
    }

    /// Adds a segment that has been sealed.
    pub(super) fn seal<F>(&mut self, segment: &Segment<F>) {
        assert!(segment.summary.record_bytes <= segment.summary.len, "the records fit in their segment");
        self.sealed_bytes += segment.summary.len;
        self.reclaimable_bytes += segment.summary.len - segment.summary.record_bytes;
    }

    /// Counts a dead record.
    pub(super) fn record_dead(&mut self, segment: u32, bytes: u64) {
        *self.dead.entry(segment).or_default() += bytes;
        self.reclaimable_bytes += bytes;
    }

    /// Drops the count of a removed segment.
    pub(super) fn forget(&mut self, segment: u32) {
        self.dead.remove(&segment);
    }

    /// The bytes of live records in a segment.
    pub(super) fn live_bytes<F>(&self, segment: &Segment<F>) -> u64 {
        segment.summary.record_bytes.saturating_sub(self.dead.get(&segment.id).copied().unwrap_or(0))
    }

    /// Bytes of all sealed segments.
    pub(super) fn sealed_bytes(&self) -> u64 {
        self.sealed_bytes
    }

    /// The bytes that sweeps could free.
    pub(super) fn reclaimable_bytes(&self) -> u64 {
        self.reclaimable_bytes
    }
}

//! Space accounting: the size of the log, and how much of it a sweep could reclaim.
//!
//! In a sealed segment only readable records are live. Frame headers, checkpoints, leases and rosters are needed only
//! while the segment is the last one. After that they are reclaimable, like dead records.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::revlog::lookup::Found;
use crate::revlog::segment::Segment;

/// Records that are known to be dead, so that a rewrite need not read them: one bit for each, by segment id. Records
/// that died before the store was opened are missing.
#[derive(Debug, Default)]
pub(super) struct KnownDead(BTreeMap<u32, Vec<u64>>);

impl KnownDead {
    pub(super) fn contains(&self, found: &Found) -> bool {
        let word = self.0.get(&found.id).and_then(|words| words.get(found.number / 64));
        word.is_some_and(|word| word & (1 << (found.number % 64)) != 0)
    }

    fn insert(&mut self, found: &Found) {
        let words = self.0.entry(found.id).or_default();
        words.resize(words.len().max(found.number / 64 + 1), 0);
        words[found.number / 64] |= 1 << (found.number % 64);
    }
}

/// Byte counts, updated incrementally so that reading them is cheap.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The bytes of dead records, by segment id.
    dead: BTreeMap<u32, u64>,
    known: KnownDead,
    sealed_bytes: u64,
    reclaimable_bytes: u64,
}

impl Ledger {
    pub(super) fn new(dead: BTreeMap<u32, u64>, sealed: &[Arc<Segment>]) -> Ledger {
        let mut ledger = Ledger { dead, ..Ledger::default() };
        ledger.recount(sealed);
        ledger
    }

    /// Recomputes the totals after segments have been replaced.
    pub(super) fn recount(&mut self, sealed: &[Arc<Segment>]) {
        self.sealed_bytes = 0;
        self.reclaimable_bytes = self.dead.values().sum();
        for segment in sealed {
            self.seal(segment);
        }
    }

    /// Adds a segment that has been sealed.
    pub(super) fn seal(&mut self, segment: &Segment) {
        assert!(segment.summary.record_bytes <= segment.summary.len, "the records fit in their segment");
        self.sealed_bytes += segment.summary.len;
        self.reclaimable_bytes += segment.summary.len - segment.summary.record_bytes;
    }

    /// Counts a dead record.
    pub(super) fn record_dead(&mut self, found: &Found) {
        let bytes = u64::from(found.entry.size);
        *self.dead.entry(found.id).or_default() += bytes;
        self.reclaimable_bytes += bytes;
        self.known.insert(found);
    }

    /// A copy of what is known about these segments.
    pub(super) fn known_in(&self, segments: &[Arc<Segment>]) -> KnownDead {
        KnownDead(segments.iter().filter_map(|it| Some((it.id, self.known.0.get(&it.id)?.clone()))).collect())
    }

    /// Drops the count of a removed segment.
    pub(super) fn forget(&mut self, segment: u32) {
        self.dead.remove(&segment);
        self.known.0.remove(&segment);
    }

    /// The bytes of live records in a segment.
    pub(super) fn live_bytes(&self, segment: &Segment) -> u64 {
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

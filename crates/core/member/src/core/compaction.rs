//! Decides which entries leave memory, and what the write-ahead log may release.

use super::Config;
use crate::ids::Index;
use crate::limits;
use crate::log::Release;
use raft::Raft;
use std::collections::VecDeque;

/// The entries that were passed to Store and are still in memory.
#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The size of each of them. The first follows `compacted`.
    sizes: VecDeque<u64>,
    bytes: u64,
    compacted: Index,
    /// The last value of [`Release::retained_after`].
    retained_after: Index,
    /// Whether the next [`Release`] is due even if no position has changed.
    is_due: bool,
}

impl Compaction {
    /// Starts with no entries, after this index.
    pub fn after(index: Index) -> Compaction {
        Compaction { compacted: index, retained_after: index, ..Compaction::default() }
    }

    /// Adds the next entry.
    pub fn push(&mut self, bytes: u64) {
        assert!(!self.sizes.is_empty() || self.bytes == 0, "no bytes remain after all entries have left memory");
        self.sizes.push_back(bytes);
        self.bytes += bytes;
    }

    /// While entries are retained, the log checks its free space at each tick. A full disk stops all other progress.
    pub fn tick(&mut self) {
        self.is_due = self.retained_after < self.compacted;
    }

    /// Compacts the entries that are `durable` in Store and exceed `catch_up_entries` or the byte limit. `data_bytes` is
    /// the size of a snapshot, roughly.
    pub fn compact(
        &mut self,
        raft: &mut Raft,
        config: &Config,
        (durable, applied): (Index, Index),
        data_bytes: u64,
    ) -> Option<Release> {
        let before = (self.compacted, self.retained_after);
        let mut target = durable.min(applied.saturating_sub(config.catch_up_entries));
        // Compaction is cheap per entry but not per call, so it runs in batches.
        let step = (config.catch_up_entries / 8).clamp(1, 512);
        if target < self.compacted + step {
            target = self.compacted;
        }
        // The same holds for the byte limit: once it is exceeded, a sixteenth of it is freed.
        let limit = config.bounds.tail_bytes;
        let bytes_max = if self.bytes > limit { limit - limit / 16 } else { limit };
        while self.compacted < target || (self.bytes > bytes_max && self.compacted < durable) {
            self.bytes -= self.sizes.pop_front().expect("applied entries have a size");
            self.compacted += 1;
        }
        if self.compacted > before.0 {
            raft.compact(self.compacted);
        }
        // Raft is ahead between accepting a snapshot and passing it to Store.
        self.retained_after = raft.retained_after().min(self.compacted);
        (std::mem::take(&mut self.is_due) || (self.compacted, self.retained_after) != before).then(|| Release {
            index: self.compacted,
            retained_after: self.retained_after,
            retained_bytes_max: limits::retained_bytes(data_bytes).min(config.bounds.retained_bytes),
        })
    }
}

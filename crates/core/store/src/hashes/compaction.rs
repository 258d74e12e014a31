//! Computes the hash of a compaction from the changes since the previous one.
//!
//! The hash covers the old rows that are still live, and then every row since the previous compaction (`hash`). Each
//! compaction leaves the CRCs of its live rows for the next. That one reads only the new rows, and removes the CRC of
//! the row that each of them replaces. Without such CRCs, as after a start, the old rows are read first.

use parking_lot::Mutex;
use std::sync::Arc;

use super::crc::Crc;
use super::rows::Rows;
use crate::fault::Fault;
use crate::hash::{BUCKET, row_key};
use crate::read_context::OwnedReadContext;
use crate::records::{CompactionFilter, row_of};
use crate::revision::Revision;
use crate::revlog::log::Record;
use crate::revlog::page::IndexEntry;
use crate::revlog::walk::Walk;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;

/// The revision of the latest hashed compaction, and the rows that were live then. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct LiveRows(Arc<Mutex<Option<(i64, Rows)>>>);

impl LiveRows {
    fn take(&self, revision: i64) -> Option<Rows> {
        let mut kept = self.0.lock();
        kept.take_if(|(at, _)| *at == revision).map(|(_, rows)| rows)
    }

    fn keep(&self, revision: i64, rows: Rows) {
        let mut kept = self.0.lock();
        if kept.as_ref().is_none_or(|(at, _)| *at < revision) {
            *kept = Some((revision, rows));
        }
    }
}

/// A computation in progress. Pins the keys and the log.
pub(super) struct CompactionHashing {
    /// Its compacted revision is the previous one.
    context: OwnedReadContext,
    revision: i64,
    live: LiveRows,
    /// `None` before the first step.
    pass: Option<Pass>,
}

/// The state of one attempt.
struct Pass {
    walk: Walk,
    filter: CompactionFilter,
    /// The live rows up to the previous compaction, and those since.
    old: Rows,
    new: Rows,
    /// The CRC of `old` before the first removal.
    all_old: Option<Crc>,
    /// The CRC of all rows since the previous compaction.
    all_new: Crc,
    /// Whether a key was deleted at the revision of the compaction.
    ends_with_deletion: bool,
}

impl CompactionHashing {
    /// For a compaction of `context` to `revision`.
    pub(super) fn new(context: OwnedReadContext, revision: i64, live: LiveRows) -> CompactionHashing {
        CompactionHashing { context, revision, live, pass: None }
    }

    /// Hashes about `budget_bytes` more. Returns the hash when it is complete. After an error it starts over.
    pub(super) fn step(&mut self, mut budget_bytes: u64) -> Result<Option<u32>, Fault> {
        let mut pass = self.pass.take().unwrap_or_else(|| self.begin());
        while budget_bytes > 0 {
            let Some(found) = pass.walk.next().filter(|found| found.entry.revision.main <= self.revision) else {
                return Ok(Some(self.finish(pass)));
            };
            budget_bytes = budget_bytes.saturating_sub(found.entry.size.into());
            let record = pass.walk.read(&found)?;
            self.add(&mut pass, &found.entry, record);
        }
        self.pass = Some(pass);
        Ok(None)
    }

    fn begin(&self) -> Pass {
        let OwnedReadContext { ref log, compacted, .. } = self.context;
        let (old, walk) = match self.live.take(compacted) {
            Some(old) => (old, log.walk_from(Revision { main: compacted + 1, sub: 0 }, READ_BYTES)),
            None => (Rows::default(), log.walk_in(0, READ_BYTES)),
        };
        let (filter, new) = (CompactionFilter::new(compacted), Rows::default());
        Pass { walk, filter, old, new, all_old: None, all_new: Crc::EMPTY, ends_with_deletion: false }
    }

    fn add(&self, pass: &mut Pass, &IndexEntry { revision, tombstone, previous, .. }: &IndexEntry, record: Record) {
        let before = self.context.compacted;
        if revision.main <= before {
            if !tombstone && pass.filter.survives(&self.context.borrowed(), &record.change()) {
                pass.old.push(revision, crc_of(record));
            }
            return;
        }
        pass.all_old.get_or_insert_with(|| pass.old.crc());
        match previous {
            Some(previous) if previous.main <= before => pass.old.remove(previous),
            Some(previous) => pass.new.remove(previous),
            None => {}
        }
        let crc = crc_of(record);
        pass.all_new = pass.all_new.then(crc);
        if !tombstone {
            pass.new.push(revision, crc);
        }
        pass.ends_with_deletion |= tombstone && revision.main == self.revision;
    }

    fn finish(&self, Pass { mut old, new, all_old, all_new, ends_with_deletion, .. }: Pass) -> u32 {
        // Without a live key, etcd also hashes the old rows that were replaced. The row of a deletion at the compacted
        // revision is kept, so its key counts as live.
        let is_filtered = ends_with_deletion || !old.is_empty() || !new.is_empty();
        let hashed_old = all_old.filter(|_| !is_filtered).unwrap_or_else(|| old.crc());
        self.live.keep(self.revision, old.followed_by(new));
        Crc::of(&[BUCKET]).then(hashed_old).then(all_new).value
    }
}

fn crc_of(record: Record) -> Crc {
    let row = row_of(record);
    let (key, len) = row_key(row.revision, row.tombstone);
    Crc::of(&[&key[..len], &row.kv])
}

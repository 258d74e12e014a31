//! The rows that etcd's key bucket would hold: every change that no compaction has dropped, in revision order.
//!
//! Compacted records are skipped whether or not a sweep has removed them from the log yet. At or below the compacted
//! revision only the newest change of each key is kept. A deletion is kept only if it is exactly at that revision,
//! because a watch that starts there must receive it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::batch::key_of;
use crate::chain;
use crate::fault::Fault;
use crate::keys::KeyRange;
use crate::read_context::ReadContext;
use crate::reply::wire::scalar_len;
use crate::revision::Revision;
use crate::revlog::item::{Change, key_only, stored};
use crate::revlog::log::{self, Log};
use crate::revlog::lookup::Found;
use crate::revlog::walk::Walk;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;

/// The result for a key is cached if the key was put more often than this.
const UNCACHED_VERSIONS_MAX: i64 = 256;

/// What the layout of a snapshot needs to know of a row.
#[derive(Clone, Copy, Debug)]
pub struct RowSize {
    /// A deletion has a longer key.
    pub is_deletion: bool,
    /// The length of its encoded KeyValue.
    pub kv_bytes: usize,
}

/// One row of the key bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The revision of the change.
    pub revision: Revision,
    /// The key was deleted.
    pub tombstone: bool,
    /// The key.
    pub key: Bytes,
    /// The encoded `mvccpb.KeyValue`. For a deletion it has only the key.
    pub kv: Bytes,
}

/// Decides, one record at a time, which changes survive a compaction.
#[derive(Debug)]
pub(crate) struct CompactionFilter {
    compacted: i64,
    /// For keys that change often, their newest change as of `compacted`.
    cache: BTreeMap<Vec<u8>, Option<Revision>>,
}

impl CompactionFilter {
    pub(crate) fn new(compacted: i64) -> CompactionFilter {
        CompactionFilter { compacted, cache: BTreeMap::new() }
    }

    /// Whether this change survives a compaction to `compacted`.
    pub(crate) fn survives(&mut self, context: &ReadContext<'_>, change: &Change<'_>) -> bool {
        let main = change.revision.main;
        main > self.compacted
            || ((!change.tombstone || main == self.compacted)
                && self.is_newest(context, change.kv_fields.key, change.revision))
    }

    /// Whether this is the newest change of its key as of `compacted`.
    pub(crate) fn is_newest(&mut self, context: &ReadContext<'_>, key: &[u8], revision: Revision) -> bool {
        if let Some(newest) = self.cache.get(key) {
            return *newest == Some(revision);
        }
        let Some(head) = context.keys.get(key) else { return false };
        if head.modified.main <= self.compacted {
            return head.modified == revision;
        }
        let newest = context.log.newest_at(head.modified, self.compacted).map(|found| found.entry.revision);
        if head.version > UNCACHED_VERSIONS_MAX {
            self.cache.insert(key.to_vec(), newest);
        }
        newest == Some(revision)
    }
}

/// The changes that survive a compaction, found without reading: one bit for each record of a log.
#[derive(Debug)]
pub(crate) struct Survivors {
    log: Log,
    compacted: i64,
    /// By the position of the segment and the number of the record. Only those up to `compacted` are set.
    bits: Vec<Vec<u64>>,
    /// The changes without a key, which only raise the revision.
    keyless: Vec<Revision>,
}

impl Survivors {
    /// Takes time linear in the number of keys.
    pub(crate) fn new(context: &ReadContext<'_>) -> Survivors {
        let ReadContext { keys, log, compacted, .. } = *context;
        let mut bits: Vec<Vec<u64>> = log.all().map(|segment| vec![0; segment.index.len().div_ceil(64)]).collect();
        let mut scan = keys.scan(KeyRange::ALL).live_at(compacted - 1);
        while compacted > 0
            && let Some((_, head)) = scan.next()
        {
            let newest = log.newest_at(head.modified, compacted);
            if let Some(found) = newest.filter(|found| !found.entry.tombstone || found.entry.revision.main == compacted)
            {
                bits[found.segment][found.number / 64] |= 1 << (found.number % 64);
            }
        }
        let earlier = |later: &Revision| log.find(*later)?.entry.previous;
        let keyless = std::iter::successors(keys.get(b"").map(|head| head.modified), earlier).collect();
        Survivors { log: log.clone(), compacted, bits, keyless }
    }

    /// The size of each row. Reads nothing.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = RowSize> {
        self.log.walk_in(0, 0).filter(|found| self.contains(found)).map(|Found { entry, .. }| {
            let kv_bytes = match entry.tombstone {
                // The row lacks the revision that the record has.
                true => entry.kv_bytes().saturating_sub(scalar_len(3, entry.revision.main as u64)),
                false if self.keyless.contains(&entry.revision) => 0,
                false => entry.kv_bytes(),
            };
            RowSize { is_deletion: entry.tombstone, kv_bytes }
        })
    }

    /// The contribution of the rows to the hash chain. Reads only the dead records that no sweep has removed yet.
    pub(crate) fn sum(&self) -> Result<u64, Fault> {
        let (mut walk, mut sum) = (self.log.walk_in(0, 0), self.log.sum());
        while let Some(found) = walk.next().filter(|found| found.entry.revision.main <= self.compacted) {
            if !self.contains(&found) {
                let record = walk.read(&found)?;
                sum = sum.wrapping_sub(chain::change(found.entry.tombstone, found.entry.revision, record.change().kv));
            }
        }
        Ok(sum)
    }

    fn contains(&self, found: &Found) -> bool {
        found.entry.revision.main > self.compacted
            || self.bits[found.segment][found.number / 64] & (1 << (found.number % 64)) != 0
    }
}

/// Rows in revision order, from [`View::records`](crate::View::records). Later changes do not affect the iterator.
#[derive(Debug)]
pub struct Records {
    survivors: Arc<Survivors>,
    walk: Walk,
    has_failed: bool,
}

impl Records {
    pub(crate) fn new(survivors: Arc<Survivors>) -> Records {
        Records { walk: survivors.log.walk_in(0, READ_BYTES), survivors, has_failed: false }
    }
}

/// Converts a log record to a row.
pub(crate) fn row_of(record: log::Record) -> Record {
    let Change { revision, tombstone, kv_fields, .. } = record.change();
    let key_bytes = kv_fields.key.len();
    let mut kv = record.kv();
    let key = key_of(&kv, key_bytes);
    kv.truncate(if tombstone { key_only(&kv).len() } else { stored(&kv).len() });
    Record { revision, tombstone, key, kv }
}

impl Iterator for Records {
    type Item = Result<Record, Fault>;

    fn next(&mut self) -> Option<Result<Record, Fault>> {
        let found = self.walk.find(|found| self.survivors.contains(found))?;
        if self.has_failed {
            return None;
        }
        Some(self.walk.read(&found).map(row_of).inspect_err(|_| self.has_failed = true))
    }
}

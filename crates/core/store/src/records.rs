//! The rows that etcd's key bucket would hold: every change that no compaction has dropped, in revision order.
//!
//! Compacted records are skipped whether or not a sweep has removed them from the log yet. At or below the compacted
//! revision only the newest change of each key is kept. A deletion is kept only if it is exactly at that revision,
//! because a watch that starts there must receive it.

use std::collections::BTreeMap;

use bytes::Bytes;
use disk::{Disk, DiskFile};

use crate::batch::key_of;
use crate::fault::Fault;
use crate::read_context::{OwnedReadContext, ReadContext};
use crate::revision::Revision;
use crate::revlog::item::{key_only, stored};
use crate::revlog::log::Record as Found;
use crate::revlog::walk::Walk;

/// The size of one read.
/// A larger read would occupy a processor for as long as a write takes.
const READ_BYTES: usize = 128 << 10;

/// The result for a key is cached if finding it took more steps than this.
const UNCACHED_STEPS_MAX: usize = 4;

/// The cost of one step back in a key's history, in bytes of sequential reading.
const STEP_BYTES: u64 = 256;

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

/// Decides which changes survive a compaction.
///
/// It follows a key's changes back to the compacted revision, with one read per change. `left` is the remaining budget
/// in bytes. `None` means that the budget ran out; repeating the call resumes the lookup.
#[derive(Debug)]
pub(crate) struct CompactionFilter {
    compacted: i64,
    /// For keys that have changed often since `compacted`, their newest change as of that revision.
    cache: BTreeMap<Vec<u8>, Option<Revision>>,
    /// The lookup that ran out of budget, if any.
    suspended: Option<HistoryLookup>,
}

/// The progress of following a key's history backwards.
#[derive(Debug)]
struct HistoryLookup {
    reached: Option<Revision>,
    steps: usize,
}

impl CompactionFilter {
    pub(crate) fn new(compacted: i64) -> CompactionFilter {
        CompactionFilter { compacted, cache: BTreeMap::new(), suspended: None }
    }

    /// Whether this change survives a compaction to `compacted`.
    pub(crate) fn survives<F: DiskFile>(
        &mut self,
        context: &ReadContext<'_, F>,
        record: &Found,
        left: &mut u64,
    ) -> Result<Option<bool>, Fault> {
        let change = record.change();
        let (main, key) = (change.revision.main, change.kv_fields.key);
        if main > self.compacted {
            return Ok(Some(true));
        }
        if change.tombstone && main < self.compacted {
            return Ok(Some(false));
        }
        self.is_newest(context, key, change.revision, left)
    }

    /// Whether this is the newest change of its key as of `compacted`.
    pub(crate) fn is_newest<F: DiskFile>(
        &mut self,
        context: &ReadContext<'_, F>,
        key: &[u8],
        revision: Revision,
        left: &mut u64,
    ) -> Result<Option<bool>, Fault> {
        if let Some(newest) = self.cache.get(key) {
            return Ok(Some(*newest == Some(revision)));
        }
        let mut lookup = match self.suspended.take() {
            Some(lookup) => lookup,
            None => {
                let Some(head) = context.keys.get(key) else { return Ok(Some(false)) };
                if head.modified.main <= self.compacted {
                    return Ok(Some(head.modified == revision));
                }
                let record = context.record(head.location, head.modified)?;
                *left = left.saturating_sub(STEP_BYTES + record.size_bytes() as u64);
                HistoryLookup { reached: record.change().previous, steps: 1 }
            }
        };
        while let Some(later) = lookup.reached.filter(|reached| reached.main > self.compacted) {
            if *left == 0 {
                self.suspended = Some(lookup);
                return Ok(None);
            }
            let record = context.find(later)?;
            let size = record.as_ref().map_or(0, |record| record.size_bytes() as u64);
            *left = left.saturating_sub(STEP_BYTES + size);
            lookup.steps += 1;
            lookup.reached = record.and_then(|record| record.change().previous);
        }
        if lookup.steps > UNCACHED_STEPS_MAX {
            self.cache.insert(key.to_vec(), lookup.reached);
        }
        Ok(Some(lookup.reached == Some(revision)))
    }
}

/// Rows in revision order, from [`View::records`](crate::View::records). Later changes do not affect the iterator.
#[derive(Debug)]
pub struct Records<D: Disk> {
    context: OwnedReadContext<D::File>,
    walk: Walk<D::File>,
    filter: CompactionFilter,
    done: bool,
}

impl<D: Disk> Records<D> {
    pub(crate) fn new(context: OwnedReadContext<D::File>) -> Records<D> {
        let walk = context.log.walk_from(Revision::default(), READ_BYTES);
        let filter = CompactionFilter::new(context.compacted);
        Records { context, walk, filter, done: false }
    }

    fn next_record(&mut self) -> Result<Option<Record>, Fault> {
        let mut unbounded = u64::MAX;
        while let Some(found) = self.walk.next_change()? {
            if self.filter.survives(&self.context.borrowed(), &found.record, &mut unbounded)? == Some(true) {
                return Ok(Some(row_of(&found.record)));
            }
        }
        Ok(None)
    }
}

/// Converts a log record to a row.
pub(crate) fn row_of(found: &Found) -> Record {
    let change = found.change();
    let whole = found.kv();
    let key = key_of(&whole, change.kv_fields.key.len());
    let length = if change.tombstone { key_only(&whole).len() } else { stored(&whole).len() };
    let kv = whole.slice(..length);
    Record { revision: change.revision, tombstone: change.tombstone, key, kv }
}

impl<D: Disk> Iterator for Records<D> {
    type Item = Result<Record, Fault>;

    fn next(&mut self) -> Option<Result<Record, Fault>> {
        if self.done {
            return None;
        }
        let next = self.next_record();
        self.done = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}

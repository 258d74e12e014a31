//! The rows that etcd's key bucket would hold: every change that no compaction has dropped, in the order of revisions.
//!
//! A compaction is logical at once and physical later, and how much later is nobody's business: what it drops is left out
//! here whether it still lies in the log or not. Below and at the compacted revision only the newest change of each key
//! stays, and of deletions only one exactly at it (a watcher from there on is owed it).

use std::collections::BTreeMap;

use bytes::Bytes;
use disk::{Disk, DiskFile};

use crate::batch::key_of;
use crate::fault::Fault;
use crate::moment::{Moment, OwnedMoment};
use crate::revision::Revision;
use crate::revlog::item::{key_alone, stored};
use crate::revlog::log::Record as Found;
use crate::revlog::walk::Walk;

/// How much is read at once.
const READ_BYTES: usize = 1 << 20;

/// A key whose past took more steps than this to look through is remembered.
const STEPS_FORGOTTEN: usize = 4;

/// A step back takes as long as reading about so many bytes in a row.
const STEP_BYTES: u64 = 256;

/// One row of the key bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Where it stands in history.
    pub revision: Revision,
    /// The key was deleted.
    pub tombstone: bool,
    /// The key.
    pub key: Bytes,
    /// The encoded `mvccpb.KeyValue`; of a deletion with the key only.
    pub kv: Bytes,
}

/// Says which changes at or below a compacted revision are still there.
///
/// For that the changes of a key are followed back to the compacted revision, one read for each. `left` is the remaining
/// budget in bytes. `None` means that it ran out; asking the same question again continues from there.
#[derive(Debug)]
pub(crate) struct Survival {
    compacted: i64,
    /// The newest change as of `compacted` of keys that have changed often since.
    known: BTreeMap<Vec<u8>, Option<Revision>>,
    /// The last question, if it had no answer yet.
    under_way: Option<LookBack>,
}

/// Changes of a key, followed back so far.
#[derive(Debug)]
struct LookBack {
    reached: Option<Revision>,
    steps: usize,
}

impl Survival {
    pub(crate) fn new(compacted: i64) -> Survival {
        Survival { compacted, known: BTreeMap::new(), under_way: None }
    }

    /// Whether no compaction to `compacted` has dropped this change.
    pub(crate) fn survives<F: DiskFile>(
        &mut self,
        moment: &Moment<'_, F>,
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
        self.is_newest(moment, key, change.revision, left)
    }

    /// Whether this is the newest change of its key as of `compacted`.
    pub(crate) fn is_newest<F: DiskFile>(
        &mut self,
        moment: &Moment<'_, F>,
        key: &[u8],
        revision: Revision,
        left: &mut u64,
    ) -> Result<Option<bool>, Fault> {
        if let Some(newest) = self.known.get(key) {
            return Ok(Some(*newest == Some(revision)));
        }
        let mut look = match self.under_way.take() {
            Some(look) => look,
            None => {
                let Some(head) = moment.keys.get(key) else { return Ok(Some(false)) };
                if head.modified.main <= self.compacted {
                    return Ok(Some(head.modified == revision));
                }
                let record = moment.record(head.place, head.modified)?;
                *left = left.saturating_sub(STEP_BYTES + record.size_bytes() as u64);
                LookBack { reached: record.change().previous, steps: 1 }
            }
        };
        while let Some(later) = look.reached.filter(|reached| reached.main > self.compacted) {
            if *left == 0 {
                self.under_way = Some(look);
                return Ok(None);
            }
            let record = moment.find(later)?;
            let size = record.as_ref().map_or(0, |record| record.size_bytes() as u64);
            *left = left.saturating_sub(STEP_BYTES + size);
            look.steps += 1;
            look.reached = record.and_then(|record| record.change().previous);
        }
        if look.steps > STEPS_FORGOTTEN {
            self.known.insert(key.to_vec(), look.reached);
        }
        Ok(Some(look.reached == Some(revision)))
    }
}

/// Rows in the order of revisions, made by [`View::records`]. Holds its moment.
#[derive(Debug)]
pub struct Records<D: Disk> {
    moment: OwnedMoment<D::File>,
    walk: Walk<D::File>,
    survival: Survival,
    done: bool,
}

impl<D: Disk> Records<D> {
    pub(crate) fn new(moment: OwnedMoment<D::File>) -> Records<D> {
        let walk = moment.log.walk_from(Revision::default(), READ_BYTES);
        let survival = Survival::new(moment.compacted);
        Records { moment, walk, survival, done: false }
    }

    fn next_record(&mut self) -> Result<Option<Record>, Fault> {
        let mut unbounded = u64::MAX;
        while let Some(found) = self.walk.next_change()? {
            if self.survival.survives(&self.moment.borrowed(), &found.record, &mut unbounded)? == Some(true) {
                return Ok(Some(row_of(&found.record)));
            }
        }
        Ok(None)
    }
}

/// What a change of the log is as a row.
pub(crate) fn row_of(found: &Found) -> Record {
    let change = found.change();
    let whole = found.kv();
    let key = key_of(&whole, change.kv_fields.key.len());
    let length = if change.tombstone { key_alone(&whole).len() } else { stored(&whole).len() };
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

//! Finds the records that a compaction has dropped, by walking the index of the compacted history.
//!
//! A change at or below the compacted revision makes the key's previous change dead. A deletion below it is itself dead,
//! and its key is removed from the tree. The search reads only deletions, for their keys, and changes nothing.

use crate::fault::Fault;
use crate::revision::Revision;
use crate::revlog::log::Log;
use crate::revlog::lookup::Found;
use crate::revlog::page::IndexEntry;
use crate::revlog::walk::Walk;
use crate::state::State;
use crate::storage::Writer;

/// The size of one read.
const READ_BYTES: usize = 4 << 10;

/// The cost of looking at one change, in bytes of sequential reading.
const CHANGE_BYTES: u64 = 128;
/// The further cost of a deletion. It bounds the keys that the store removes after one step.
const DELETION_BYTES: u64 = 1 << 10;

/// A walk over the changes between two compacted revisions. No segment is rewritten while it is unfinished.
pub(crate) struct Search {
    walk: Walk,
    /// The earlier and the later compacted revision.
    after: i64,
    upto: i64,
    is_finished: bool,
}

/// The result of a part of a search.
#[derive(Debug, Default)]
pub(crate) struct Dead {
    replaced: Vec<Found>,
    /// Deletions with their keys. If such a key was put again, that put replaces the deletion instead.
    deletions: Vec<(Found, Vec<u8>)>,
}

impl Search {
    pub(crate) fn new(log: &Log, after: i64, upto: i64) -> Search {
        // Deletions exactly at the earlier revision were kept for watchers. They can be dropped now.
        Search { walk: log.walk_from(Revision { main: after, sub: 0 }, READ_BYTES), after, upto, is_finished: false }
    }

    /// Continues for about `budget_bytes`. Returns the unused ones.
    pub(crate) fn step(&mut self, mut budget_bytes: u64, dead: &mut Dead) -> Result<u64, Fault> {
        while budget_bytes > 0 {
            let Some(found) = self.walk.next().filter(|found| found.entry.revision.main <= self.upto) else {
                self.is_finished = true;
                break;
            };
            let IndexEntry { revision, tombstone, previous, size, .. } = found.entry;
            budget_bytes = budget_bytes.saturating_sub(CHANGE_BYTES);
            let previous = if revision.main > self.after { previous } else { None };
            dead.replaced.extend(previous.and_then(|previous| self.walk.log().find(previous)));
            if tombstone && revision.main < self.upto {
                dead.deletions.push((found, self.walk.read(&found)?.change().kv_fields.key.to_vec()));
                budget_bytes = budget_bytes.saturating_sub(DELETION_BYTES + u64::from(size));
            }
        }
        Ok(budget_bytes)
    }

    /// The later compacted revision, once the search has reached it.
    pub(crate) fn finished(&self) -> Option<i64> {
        self.is_finished.then_some(self.upto)
    }
}

impl Dead {
    /// Removes the deleted keys and counts the dead records. Returns their number.
    pub(crate) fn record(mut self, writer: &mut Writer, state: &mut State) -> u64 {
        for (found, key) in self.deletions {
            if state.keys.get(&key).is_some_and(|head| head.modified == found.entry.revision) {
                state.keys.remove(&key);
                self.replaced.push(found);
            }
        }
        self.replaced.iter().for_each(|found| writer.record_dead(found));
        self.replaced.len() as u64
    }
}

//! A leaf: some neighbouring keys and their heads.
//!
//! Keys and heads are stored separately. Changing a head overwrites its record at a computed offset. If a view still
//! holds the leaf, the records are copied first with one memcpy, and the keys stay shared. Only adding or removing a
//! key creates a new key block.

use super::{
    block::Block,
    head::Head,
    records::Records,
    tally::{ALLOCATION_BYTES, Tally},
};
use std::{ops::Range, sync::Arc};

/// A leaf with more keys than this is split. Measured with `benches/keys.rs`: smaller leaves make the tree deeper and
/// use more memory per key. Larger ones make inserts and copy-on-write more expensive.
pub(super) const LEAF_KEYS_MAX: usize = 64;
/// A leaf with several keys is split when their prefix-compressed size exceeds this. It bounds the work of an insert
/// when keys are long.
pub(super) const LEAF_KEY_BYTES_MAX: usize = 16 * 1024;
/// A leaf with fewer keys than this is merged with a neighbour if possible.
const LEAF_KEYS_MIN: usize = LEAF_KEYS_MAX / 4;

#[derive(Clone, Debug)]
pub(super) struct Leaf {
    pub(super) keys: Block,
    pub(super) heads: Records,
    live: u32,
    /// No key here was changed after this main revision.
    pub(super) newest: i64,
}

/// The upper part of a leaf that was split, and the key that separates the two parts.
pub(super) struct LeafSplit {
    pub(super) separator: Vec<u8>,
    pub(super) right: Arc<Leaf>,
}

impl Leaf {
    pub(super) fn new() -> Leaf {
        Leaf { keys: Block::new(), heads: Records::new(), live: 0, newest: 0 }
    }

    pub(super) fn from_parts(keys: Block, heads: Records) -> Leaf {
        let live = heads.live_in(0..keys.len()) as u32;
        let newest = heads.newest(keys.len());
        Leaf { keys, heads, live, newest }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Head> {
        self.keys.search(key).ok().map(|at| self.heads.get(at))
    }

    /// The total and live counts of the keys below `key`.
    pub(super) fn below(&self, key: &[u8]) -> (usize, usize) {
        let below = self.keys.below(key);
        (below, self.heads.live_in(0..below))
    }

    pub(super) fn tally(&self) -> Tally {
        let own = size_of::<Leaf>() + ALLOCATIONS * ALLOCATION_BYTES;
        Tally {
            keys: self.keys.len(),
            live: self.live as usize,
            bytes: own + self.keys.memory_bytes() + self.heads.memory_bytes(),
        }
    }

    /// Sets the head of `key` to the result of `change`. Splits when the leaf is too large: `self` keeps the lower part.
    pub(super) fn update(&mut self, key: &[u8], change: impl FnOnce(Option<Head>) -> Head) -> Option<LeafSplit> {
        let (count, found) = (self.keys.len(), self.keys.search(key));
        let old = found.ok().map(|at| self.heads.get(at));
        let head = change(old);
        self.newest = self.newest.max(head.modified.main);
        self.live -= u32::from(old.is_some_and(|old| !old.is_tombstone()));
        self.live += u32::from(!head.is_tombstone());
        match found {
            Ok(at) => {
                self.heads.replace(at, &head, count);
                None
            }
            Err(at) => {
                self.keys = self.keys.inserted(at, key);
                self.heads.insert(at, &head, count);
                self.split_point(at).map(|point| self.split(point))
            }
        }
    }

    /// Removes `key` if present.
    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Head> {
        let at = self.keys.search(key).ok()?;
        self.keys = self.keys.removed(at);
        let old = self.heads.remove(at);
        self.live -= u32::from(!old.is_tombstone());
        Some(old)
    }

    pub(super) fn is_sparse(&self) -> bool {
        self.keys.len() < LEAF_KEYS_MIN
    }

    /// Whether the two leaves may be merged. A quarter of the capacity stays free, so that the next insert does not
    /// split again.
    pub(super) fn may_join(&self, next: &Leaf) -> bool {
        self.keys.len() + next.keys.len() <= LEAF_KEYS_MAX / 4 * 3
            && self.keys.full_bytes() + next.keys.full_bytes() <= LEAF_KEY_BYTES_MAX / 4 * 3
    }

    /// Merges two leaves. The keys of `next` follow those of `self`.
    pub(super) fn joined(&self, next: &Leaf) -> Leaf {
        Leaf {
            keys: self.keys.joined(None, &next.keys),
            heads: self.heads.joined(self.keys.len(), &next.heads, next.keys.len()),
            live: self.live + next.live,
            newest: self.newest.max(next.newest),
        }
    }

    /// Where to split after an insert at `inserted`, if at all.
    fn split_point(&self, inserted: usize) -> Option<usize> {
        let count = self.keys.len();
        if count > LEAF_KEYS_MAX {
            // An even split would leave every leaf half full if keys arrive in ascending order, as counters and
            // timestamps do.
            let ascending = inserted + 1 == count;
            Some(if ascending { count / 8 * 7 } else { count / 2 })
        } else if count > 1 && self.keys.suffix_bytes_before(count) > LEAF_KEY_BYTES_MAX {
            let half = self.keys.suffix_bytes_before(count) / 2;
            let point = (1..count).find(|at| self.keys.suffix_bytes_before(*at) >= half);
            Some(point.unwrap_or(count - 1))
        } else {
            None
        }
    }

    fn split(&mut self, point: usize) -> LeafSplit {
        let count = self.keys.len();
        let part = |range: Range<usize>| Leaf::from_parts(self.keys.slice(range.clone()), self.heads.slice(range));
        let separator = self.keys.get(point).separator_from(&self.keys.get(point - 1));
        let right = part(point..count);
        *self = part(0..point);
        LeafSplit { separator, right: Arc::new(right) }
    }
}

/// The leaf itself, its key block and its records.
const ALLOCATIONS: usize = 3;

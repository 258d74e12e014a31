//! The in-memory key index: an ordered map from key bytes to [`Head`].
//!
//! It is a copy-on-write B+tree. Cloning [`Keys`] costs one atomic increment, and later changes do not affect the
//! clone. This is how a view is taken after each batch. Unshared nodes are changed in place. Shared nodes are copied
//! once, along the changed path. Branches are rarely shared, because two sets of them take turns (`standby.rs`).
//!
//! ```text
//!   Keys ──▶ Branch ──▶ Branch ──▶ Leaf ──┬──▶ Block    keys: common prefix once, then suffixes; shared, immutable
//!                                         └──▶ Records  heads: fixed width within a leaf, changed in place
//! ```
//!
//! To save memory, keys have no allocation of their own, common prefixes are stored once, and columns are only as wide
//! as their values need. Changing a head copies neither keys nor pointers to them. Every pointer carries the counts of
//! its subtree, so counting a range reads one path for each end.
//!
//! This module must never hold values, read the disk, lock or wait.
//!
//! Removing keys merges sparse neighbours and frees empty leaves, so the tree shrinks again.

mod block;
mod bulk;
mod check;
mod head;
mod leaf;
mod range;
mod records;
mod scan;
mod standby;
mod tally;
mod tree;
mod warm;

use std::sync::Arc;

pub(crate) use bulk::Builder;
pub use head::{Head, Location};
pub use range::KeyRange;
use scan::Direction;
pub use scan::Scan;

use leaf::Leaf;
use standby::Standby;
use tree::{Branch, Child, Edge, Split};

/// A smaller tree is expected to be in the processor's cache.
const CACHED_BYTES_MAX: usize = 2 << 20;

/// An ordered map from keys to heads. Cloning takes a snapshot in constant time.
#[derive(Clone, Debug)]
pub struct Keys {
    root: Child,
    standby: Standby,
}

impl Default for Keys {
    fn default() -> Keys {
        Keys::new()
    }
}

impl Keys {
    /// A map without keys.
    pub fn new() -> Keys {
        Keys { root: Child::Leaf(Arc::new(Leaf::new())), standby: Standby::default() }
    }

    /// Builds the map from keys in strictly ascending order, for restart and for installing a snapshot.
    ///
    /// # Panics
    ///
    /// If a key is not greater than the previous one.
    pub fn bulk<K: AsRef<[u8]>>(sorted: impl IntoIterator<Item = (K, Head)>) -> Keys {
        let mut builder = Builder::new();
        for (key, head) in sorted {
            builder.push(key.as_ref(), head);
        }
        Keys::built(builder)
    }

    /// The map of the keys that were added to `builder`.
    pub(crate) fn built(builder: Builder) -> Keys {
        Keys { root: builder.finish(), standby: Standby::default() }
    }

    /// The head of `key`, tombstones included.
    pub fn get(&self, key: &[u8]) -> Option<Head> {
        self.root.leaf_of(key).get(key)
    }

    /// Sets the head of `key` and returns the previous one.
    pub fn insert(&mut self, key: &[u8], head: Head) -> Option<Head> {
        self.update(key, |_| head)
    }

    /// Sets the head of `key` to the result of `change`, in one descent. Passes and returns the previous head.
    pub(crate) fn update(&mut self, key: &[u8], change: impl FnOnce(Option<Head>) -> Head) -> Option<Head> {
        let mut old = None;
        let changes = self.standby.prepare(&mut self.root);
        let split = self.root.update(key, changes, |head| {
            old = head;
            change(head)
        });
        if let Some(Split { separator, right }) = split {
            let low = std::mem::replace(&mut self.root, Child::Leaf(Arc::new(Leaf::new())));
            let separators = block::Block::new().inserted(0, &separator);
            let edges = vec![Edge::new(low), Edge::new(right)];
            self.root = Child::Branch(Arc::new(Branch::from_parts(separators, edges)));
        }
        old
    }

    /// Prepares for changes of these keys. It has no effect but on speed.
    pub(crate) fn warm(&mut self, keys: &[&[u8]]) {
        if keys.len() > 1 && self.memory_bytes() > CACHED_BYTES_MAX {
            self.standby.prepare(&mut self.root);
            self.root.warm_paths(keys);
        }
    }

    /// Whether the next change must first do work in proportion to many earlier ones.
    pub(crate) fn has_backlog(&self) -> bool {
        self.standby.has_backlog(&self.root)
    }

    /// Removes `key` and returns its head. Used once its tombstone is compacted.
    pub fn remove(&mut self, key: &[u8]) -> Option<Head> {
        // Look the key up first, so that a miss does not copy the path.
        self.get(key)?;
        let changes = self.standby.prepare(&mut self.root);
        let old = self.root.remove(key, changes);
        while let Child::Branch(branch) = &self.root
            && branch.edges.len() < 2
        {
            self.root = match branch.edges.first() {
                Some(edge) => edge.child.clone(),
                None => Child::Leaf(Arc::new(Leaf::new())),
            };
        }
        old
    }

    /// How many keys there are, tombstones included.
    pub fn len(&self) -> usize {
        self.root.tally().keys
    }

    /// Whether there is no key, not even a tombstone.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many keys there are, tombstones not included.
    pub fn live(&self) -> usize {
        self.root.tally().live
    }

    /// The number of keys in `range`, excluding tombstones. Takes logarithmic time.
    pub fn count_live(&self, range: KeyRange<'_>) -> usize {
        match range {
            KeyRange::One(key) => usize::from(self.get(key).is_some_and(|head| !head.is_tombstone())),
            KeyRange::From(from) => self.live() - self.root.below(from).1,
            KeyRange::Span { .. } if range.is_empty() => 0,
            KeyRange::Span { from, end } => self.root.below(end).1 - self.root.below(from).1,
        }
    }

    /// How many keys there are in `range`, tombstones included. Takes logarithmic time.
    pub fn count(&self, range: KeyRange<'_>) -> usize {
        match range {
            KeyRange::One(key) => usize::from(self.get(key).is_some()),
            KeyRange::From(from) => self.len() - self.root.below(from).0,
            KeyRange::Span { .. } if range.is_empty() => 0,
            KeyRange::Span { from, end } => self.root.below(end).0 - self.root.below(from).0,
        }
    }

    /// Walks over `range` in ascending order of keys.
    pub fn scan<'a>(&'a self, range: KeyRange<'a>) -> Scan<'a> {
        Scan::new(&self.root, range, Direction::Forward)
    }

    /// Walks over `range` in descending order of keys.
    pub fn scan_back<'a>(&'a self, range: KeyRange<'a>) -> Scan<'a> {
        Scan::new(&self.root, range, Direction::Backward)
    }

    /// The estimated memory use in bytes, including memory shared with clones. The standby is not counted.
    pub fn memory_bytes(&self) -> usize {
        self.root.tally().bytes
    }
}

//! Iterates over a range of keys, in either direction.
//!
//! A scan borrows the tree, so the tree cannot change under it. It holds the path from the root (a branch and a
//! position per level) and a window of the current leaf. The bounds of the range are searched once per leaf, not
//! compared for each key. A scan that wants only some keys skips the subtrees that have none.

use std::ops::Range;

use super::{
    Head, KeyRange,
    leaf::Leaf,
    tree::{Branch, Child, Edge},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// A scan over a range of keys, created by [`Keys::scan`](super::Keys::scan) or
/// [`Keys::scan_back`](super::Keys::scan_back).
///
/// This is not an `Iterator`, because each key is assembled from prefix and suffix in a buffer that the next step
/// overwrites.
#[derive(Debug)]
pub struct Scan<'a> {
    range: KeyRange<'a>,
    back: bool,
    /// The branches above the current leaf, each with the index of the child taken.
    path: Vec<(&'a Branch, usize)>,
    leaf: &'a Leaf,
    /// Positions of the leaf that are in the range and not yet visited.
    window: Range<usize>,
    /// Whether the range may continue in the next leaf.
    more: bool,
    /// The current key; begins with the prefix of the leaf.
    key: Vec<u8>,
    prefix_len: usize,
    leaves: usize,
    /// A key is returned if it was changed after this main revision, or if it exists and `wants_live` is set.
    after: i64,
    wants_live: bool,
}

impl<'a> Scan<'a> {
    pub(super) fn new(root: &'a Child, range: KeyRange<'a>, direction: Direction) -> Scan<'a> {
        let back = direction == Direction::Backward;
        let mut path = Vec::new();
        let leaf = descend(root, &mut path, |branch| match range {
            KeyRange::One(key) => branch.route(key),
            KeyRange::From(_) if back => branch.edges.len() - 1,
            KeyRange::From(from) => branch.route(from),
            KeyRange::Span { end, .. } if back => branch.separators.below(end),
            KeyRange::Span { from, .. } => branch.route(from),
        });
        let (window, more, key, prefix_len, leaves) = Default::default();
        let mut scan =
            Scan { range, back, path, leaf, window, more, key, prefix_len, leaves, after: i64::MIN, wants_live: true };
        if !range.is_empty() {
            scan.enter(leaf);
        }
        scan
    }

    /// Skips deleted keys.
    pub fn live(self) -> Scan<'a> {
        self.live_at(i64::MAX)
    }

    /// Skips the keys that were deleted at or before this main revision, and not put again.
    pub fn live_at(self, at: i64) -> Scan<'a> {
        Scan { after: at, wants_live: true, ..self }
    }

    /// Skips the keys that were not changed after this main revision.
    pub fn changed_after(self, after: i64) -> Scan<'a> {
        Scan { after, wants_live: false, ..self }
    }

    /// The next key and its head. Deleted keys are included unless the scan skips them.
    #[allow(clippy::should_implement_trait, reason = "lends the key, which Iterator cannot express")]
    pub fn next(&mut self) -> Option<(&[u8], Head)> {
        loop {
            let Some(at) = (if self.back { self.window.next_back() } else { self.window.next() }) else {
                let leaf = std::mem::take(&mut self.more).then(|| self.next_leaf())??;
                self.enter(leaf);
                continue;
            };
            let head = self.leaf.heads.get(at);
            if self.wants(head.modified.main, !head.is_tombstone()) {
                self.key.truncate(self.prefix_len);
                self.key.extend_from_slice(self.leaf.keys.suffix(at));
                return Some((&self.key, head));
            }
        }
    }

    fn wants(&self, newest: i64, has_live: bool) -> bool {
        (self.wants_live && has_live) || newest > self.after
    }

    /// The number of leaves visited, as a measure of cost.
    pub fn leaves(&self) -> usize {
        self.leaves
    }

    fn enter(&mut self, leaf: &'a Leaf) {
        self.leaves += 1;
        let keys = &leaf.keys;
        self.window = match self.range {
            KeyRange::One(key) => keys.below(key)..keys.through(key),
            KeyRange::From(from) => keys.below(from)..keys.len(),
            KeyRange::Span { from, end } => keys.below(from)..keys.below(end),
        };
        let cut = if self.back { self.window.start > 0 } else { self.window.end < keys.len() };
        self.more = !cut && !matches!(self.range, KeyRange::One(_));
        self.leaf = leaf;
        self.key.clear();
        self.key.extend_from_slice(keys.prefix());
        self.prefix_len = keys.prefix().len();
    }

    /// The next leaf that may have a wanted key.
    fn next_leaf(&mut self) -> Option<&'a Leaf> {
        let mut edge = self.next_edge()?;
        loop {
            edge = match &edge.child {
                child if !self.wants(child.newest(), edge.tally.live > 0) => self.next_edge()?,
                Child::Leaf(leaf) => return Some(leaf),
                Child::Branch(branch) => {
                    let at = if self.back { branch.edges.len() - 1 } else { 0 };
                    self.path.push((branch, at));
                    &branch.edges[at]
                }
            };
        }
    }

    /// Leaves the subtree at the end of the path, and returns the one after it.
    fn next_edge(&mut self) -> Option<&'a Edge> {
        loop {
            let (branch, at) = self.path.pop()?;
            let next = if self.back { at.checked_sub(1) } else { Some(at + 1) };
            if let Some(next) = next.filter(|next| *next < branch.edges.len()) {
                self.path.push((branch, next));
                return Some(&branch.edges[next]);
            }
        }
    }
}

/// Descends to a leaf through the children that `choose` selects, and records the path.
fn descend<'a>(from: &'a Child, path: &mut Vec<(&'a Branch, usize)>, choose: impl Fn(&Branch) -> usize) -> &'a Leaf {
    let mut child = from;
    loop {
        match child {
            Child::Leaf(leaf) => return leaf,
            Child::Branch(branch) => {
                let at = choose(branch);
                path.push((branch, at));
                child = &branch.edges[at].child;
            }
        }
    }
}

//! An earlier version of the tree, whose branches are changed in place while a view holds the current one.
//!
//! ```text
//!   published root ──▶ branches ──┐
//!                                 ├──▶ leaves
//!   standby root ────▶ branches ──┘
//! ```
//!
//! Copying a branch touches the reference count of each child, and so does dropping it. Two sets of branches therefore
//! take turns. At the first change after a view is taken, the standby catches up along the changed paths, and the two
//! roots swap. While a reader holds the standby, changes copy their paths instead.
//!
//! This module affects only speed. It must never wait for a reader.

use std::{collections::VecDeque, mem, sync::Arc};

use super::{
    tree::{Branch, Changes, Child, Edge},
    warm::load,
};

/// The standby is dropped when changes have touched this many bytes of leaves since it was current. This bounds the
/// memory that it keeps, and the time to catch up.
const LAG_BYTES_MAX: usize = 8 << 20;
/// Up to this lag, catching up takes no longer than a few puts.
const SHORT_LAG_BYTES_MAX: usize = 128 << 10;
/// This many nodes are loaded together.
const WARMED_NODES: usize = 16;

/// What the writer of a tree keeps between changes.
#[derive(Debug, Default)]
pub(super) struct Standby {
    root: Option<Child>,
    changes: Changes,
}

impl Clone for Standby {
    /// A clone keeps no memory. It continues the stamps, which must not repeat within a tree.
    fn clone(&self) -> Standby {
        Standby { root: None, changes: Changes { stamp: self.changes.stamp, ..Changes::default() } }
    }
}

impl Standby {
    /// Whether [`Standby::prepare`] would catch up with many changes.
    pub(super) fn has_backlog(&self, root: &Child) -> bool {
        self.changes.leaf_bytes > SHORT_LAG_BYTES_MAX
            && root.references() > 1
            && self.root.as_ref().is_some_and(|standby| standby.references() == 1)
    }

    /// Prepares `root` for a change. If it is shared, an equal tree that is not shared replaces it where possible.
    pub(super) fn prepare(&mut self, root: &mut Child) -> &mut Changes {
        if self.changes.leaf_bytes > LAG_BYTES_MAX {
            self.root = None;
        }
        if root.references() > 1 {
            match &mut self.root {
                Some(standby) if standby.references() > 1 => return &mut self.changes,
                Some(standby) => {
                    catch_up(standby, root);
                    mem::swap(standby, root);
                }
                None => self.root = Some(root.clone()),
            }
            self.changes.leaf_bytes = 0;
        }
        &mut self.changes
    }
}

/// Makes `old` equal to `new`. It advances level by level, so that cache misses overlap.
fn catch_up(old: &mut Child, new: &Child) {
    let mut queue = VecDeque::from([(old, new)]);
    while !queue.is_empty() {
        let count = queue.len().min(WARMED_NODES);
        if count == WARMED_NODES {
            Child::warm_nodes(&queue.range(..count).flat_map(|(old, new)| [&**old, new]).collect::<Vec<_>>());
            // The allocator reads both ends of a buffer that is freed.
            let leaves = queue.range(..count).filter(|(old, _)| matches!(old, Child::Leaf(_)));
            let ends = |bytes: &[u8]| usize::from(bytes.first().unwrap_or(&0) ^ bytes.last().unwrap_or(&0));
            load(leaves.flat_map(|(old, _)| old.buffers().map(ends)));
        }
        for _ in 0..count {
            let (old, new) = queue.pop_front().expect("it was counted");
            copy_node(old, new, &mut queue);
        }
    }
}

/// Overwrites an unshared branch and queues the children that differ. Any other node is replaced.
fn copy_node<'a>(old: &'a mut Child, new: &'a Child, queue: &mut VecDeque<(&'a mut Child, &'a Child)>) {
    match (old.references(), old, new) {
        (1, Child::Branch(old), Child::Branch(new)) => {
            let old = Arc::make_mut(old);
            if !old.separators.is_same(&new.separators) {
                align(old, new);
            }
            assert_eq!(old.edges.len(), new.edges.len(), "the separators determine the number of children");
            (old.sum, old.newest) = (new.sum, new.newest);
            for (old, new) in old.edges.iter_mut().zip(&new.edges).filter(|(old, new)| !old.is_same(new)) {
                (old.tally, old.stamp) = (new.tally, new.stamp);
                queue.push_back((&mut old.child, &new.child));
            }
        }
        (_, old, _) => *old = new.clone(),
    }
}

/// Gives `old` the separators of `new`, after a split or a merge. Its children stay with their keys.
fn align(old: &mut Branch, new: &Branch) {
    let mut unused: Vec<Option<Edge>> = old.edges.drain(..).map(Some).collect();
    old.edges.reserve_exact(new.edges.len());
    let mut lowest = Vec::new();
    for (at, edge) in new.edges.iter().enumerate() {
        if at > 0 {
            lowest.clear();
            lowest.extend_from_slice(new.separators.prefix());
            lowest.extend_from_slice(new.separators.suffix(at - 1));
        }
        let kept = unused.get_mut(old.route(&lowest)).and_then(Option::take);
        old.edges.push(kept.unwrap_or_else(|| edge.clone()));
    }
    old.separators = new.separators.clone();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::{Head, Keys, Location};
    use crate::revision::Revision;

    fn put(keys: &mut Keys, count: u32) {
        let location = Location { segment: 1, offset: 1, size_bytes: 1 };
        let head = Head { modified: Revision::default(), created: 1, version: 1, lease: 0, location };
        for number in 0..count {
            keys.insert(&number.to_be_bytes(), head);
        }
    }

    #[test]
    fn the_standby_catches_up_once_no_reader_holds_it() {
        let mut keys = Keys::new();
        put(&mut keys, 2000);
        let reader = keys.clone();
        put(&mut keys, 2000);
        let _published = keys.clone();
        assert!(!keys.has_backlog());
        drop(reader);
        assert!(keys.has_backlog());

        keys.standby.prepare(&mut keys.root);
        assert!(!keys.has_backlog());
        assert_eq!(keys.root.references(), 1);
        let Child::Branch(root) = &keys.root else { panic!("a branch") };
        assert!(root.edges.iter().all(|edge| edge.child.references() == 1), "no branch needs a copy");
    }

    #[test]
    fn a_standby_that_is_far_behind_is_dropped() {
        let mut keys = Keys::new();
        let reader = keys.clone();
        put(&mut keys, 1);
        assert_eq!(reader.root.references(), 2);
        put(&mut keys, 30_000);
        assert_eq!(reader.root.references(), 1);
    }
}

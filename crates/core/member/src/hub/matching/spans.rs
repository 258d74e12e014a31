//! An interval tree that finds the ranges which contain a key.
//!
//! Distinct ranges are ordered by start, then by end. Each node stores the greatest end in its subtree:
//!
//! ```text
//!               [f, k) → z
//!              ╱          ╲
//!     [b, c) → h           [p, z) → z
//!       ╲
//!        [d, h) → h                        [from, end) → max_end
//! ```
//!
//! A look-up descends right only if a range there may start at or before the key, and skips subtrees that end before
//! it. It follows one path per match. The tree is an AVL tree, so no insertion order makes it deep.

use super::{End, WatcherId};
use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Spans {
    root: Tree,
}

type Tree = Option<Box<Node>>;

#[derive(Debug)]
struct Node {
    from: Bytes,
    end: End,
    ids: BTreeSet<WatcherId>,
    /// The furthest end in this subtree.
    max_end: End,
    height: u8,
    left: Tree,
    right: Tree,
}

impl Spans {
    /// Returns false if the watcher is already present.
    pub fn insert(&mut self, id: WatcherId, from: &Bytes, end: &End) -> bool {
        assert!(*end != End::Single, "a single key is not a range");
        insert(&mut self.root, id, from, end)
    }

    /// Returns false if the watcher is not present.
    pub fn remove(&mut self, id: WatcherId, from: &Bytes, end: &End) -> bool {
        remove(&mut self.root, id, from, end)
    }

    /// Whether any range holds `key`.
    pub fn has(&self, key: &[u8]) -> bool {
        let reaches = |tree: &Tree| tree.as_ref().is_some_and(|node| node.max_end.is_beyond(key));
        let mut tree = &self.root;
        while let Some(node) = tree {
            let has_begun = node.from[..] <= *key;
            if has_begun && (node.end.is_beyond(key) || reaches(&node.left)) {
                return true;
            }
            tree = if has_begun { &node.right } else { &node.left };
        }
        false
    }

    /// Calls `found` for every watcher whose range holds `key`.
    pub fn find(&self, key: &[u8], mut found: impl FnMut(WatcherId)) {
        find(&self.root, key, &mut found);
    }
}

impl Node {
    fn order(&self, from: &Bytes, end: &End) -> Ordering {
        from.cmp(&self.from).then_with(|| end.cmp(&self.end))
    }

    /// The height of the left subtree minus that of the right.
    fn balance(&self) -> i16 {
        i16::from(height(&self.left)) - i16::from(height(&self.right))
    }

    /// Recomputes `height` and `max_end` from the children.
    fn update(&mut self) {
        self.height = 1 + height(&self.left).max(height(&self.right));
        let below = self.left.iter().chain(&self.right).map(|node| &node.max_end);
        self.max_end = below.fold(&self.end, std::cmp::max).clone();
    }
}

fn height(tree: &Tree) -> u8 {
    tree.as_ref().map_or(0, |node| node.height)
}

fn find(tree: &Tree, key: &[u8], found: &mut impl FnMut(WatcherId)) {
    let Some(node) = tree.as_ref().filter(|node| node.max_end.is_beyond(key)) else { return };
    find(&node.left, key, found);
    if node.from[..] <= *key {
        if node.end.is_beyond(key) {
            node.ids.iter().copied().for_each(&mut *found);
        }
        find(&node.right, key, found);
    }
}

fn insert(tree: &mut Tree, id: WatcherId, from: &Bytes, end: &End) -> bool {
    let Some(node) = tree else {
        let (from, end) = (from.clone(), end.clone());
        let (max_end, ids) = (end.clone(), BTreeSet::from([id]));
        *tree = Some(Box::new(Node { from, end, ids, max_end, height: 1, left: None, right: None }));
        return true;
    };
    let new = match node.order(from, end) {
        Ordering::Less => insert(&mut node.left, id, from, end),
        Ordering::Greater => insert(&mut node.right, id, from, end),
        Ordering::Equal => return node.ids.insert(id),
    };
    rebalance(tree);
    new
}

fn remove(tree: &mut Tree, id: WatcherId, from: &Bytes, end: &End) -> bool {
    let Some(node) = tree else { return false };
    let gone = match node.order(from, end) {
        Ordering::Less => remove(&mut node.left, id, from, end),
        Ordering::Greater => remove(&mut node.right, id, from, end),
        Ordering::Equal => {
            let gone = node.ids.remove(&id);
            if node.ids.is_empty() {
                let right = node.right.take();
                *tree = join(node.left.take(), right);
            }
            gone
        }
    };
    rebalance(tree);
    gone
}

/// Joins two trees whose heights differ by at most one. All of `left` must precede all of `right`. The caller must
/// rebalance the root.
fn join(left: Tree, mut right: Tree) -> Tree {
    match take_first(&mut right) {
        Some(mut first) => {
            (first.left, first.right) = (left, right);
            Some(first)
        }
        None => left,
    }
}

fn take_first(tree: &mut Tree) -> Tree {
    let node = tree.as_mut()?;
    if node.left.is_some() {
        let first = take_first(&mut node.left);
        rebalance(tree);
        return first;
    }
    let right = node.right.take();
    std::mem::replace(tree, right)
}

/// Rebalances and updates the root after the height of one subtree changed by one.
fn rebalance(tree: &mut Tree) {
    let Some(node) = tree else { return };
    match node.balance() {
        2.. => {
            if node.left.as_ref().is_some_and(|left| left.balance() < 0) {
                rotate_left(&mut node.left);
            }
            rotate_right(tree);
        }
        ..=-2 => {
            if node.right.as_ref().is_some_and(|right| right.balance() > 0) {
                rotate_right(&mut node.right);
            }
            rotate_left(tree);
        }
        _ => node.update(),
    }
}

/// Makes the left child the root.
fn rotate_right(tree: &mut Tree) {
    let Some(mut node) = tree.take() else { return };
    let Some(mut top) = node.left.take() else {
        *tree = Some(node);
        return;
    };
    node.left = top.right.take();
    node.update();
    top.right = Some(node);
    top.update();
    *tree = Some(top);
}

/// Makes the right child the root.
fn rotate_left(tree: &mut Tree) {
    let Some(mut node) = tree.take() else { return };
    let Some(mut top) = node.right.take() else {
        *tree = Some(node);
        return;
    };
    node.right = top.left.take();
    node.update();
    top.left = Some(node);
    top.update();
    *tree = Some(top);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Short keys of few letters, so that ranges touch, nest and repeat.
    fn key(rng: &mut fastrand::Rng) -> Bytes {
        (0..rng.usize(1..4)).map(|_| rng.u8(b'a'..=b'd')).collect()
    }

    /// Asserts the invariants of the tree and returns its height.
    fn checked(tree: &Tree) -> u8 {
        let Some(node) = tree else { return 0 };
        let (left, right) = (checked(&node.left), checked(&node.right));
        assert!(left.abs_diff(right) <= 1, "not balanced");
        assert_eq!(node.height, 1 + left.max(right));
        let below = node.left.iter().chain(&node.right);
        assert_eq!(&node.max_end, below.map(|node| &node.max_end).fold(&node.end, std::cmp::max));
        assert!(node.left.iter().all(|below| node.order(&below.from, &below.end) == Ordering::Less));
        assert!(node.right.iter().all(|below| node.order(&below.from, &below.end) == Ordering::Greater));
        assert!(!node.ids.is_empty());
        node.height
    }

    #[test]
    fn finds_the_same_ranges_as_a_linear_search() {
        let rng = &mut fastrand::Rng::with_seed(7);
        for round in 0..60 {
            let mut spans = Spans::default();
            let mut all: BTreeMap<WatcherId, (Bytes, End)> = BTreeMap::new();
            let most = [3, 20, 200][round % 3];
            let mut found_any = 0;
            for step in 0..600 {
                let known = all.keys().nth(rng.usize(..all.len().max(1))).copied();
                if let Some(id) = known
                    && rng.usize(..most) < all.len()
                {
                    let (from, end) = all.remove(&id).unwrap();
                    assert!(spans.remove(id, &from, &end));
                    assert!(!spans.remove(id, &from, &end), "already removed");
                } else {
                    let id = (rng.u64(..4), step);
                    let (from, end) = (key(rng), key(rng));
                    let end = if rng.u8(..8) == 0 {
                        End::Open
                    } else {
                        End::Before(end.max([&from[..], b"\0"].concat().into()))
                    };
                    assert!(spans.insert(id, &from, &end));
                    assert!(!spans.insert(id, &from, &end), "already inserted");
                    all.insert(id, (from, end));
                }
                checked(&spans.root);
                let key = key(rng);
                let mut found = Vec::new();
                spans.find(&key, |id| found.push(id));
                found.sort_unstable();
                let holds = |(from, end): &(Bytes, End)| end.covers(from, &key);
                let expected: Vec<WatcherId> = all.iter().filter(|(_, span)| holds(span)).map(|(&id, _)| id).collect();
                assert_eq!(found, expected, "of {key:?}");
                found_any += found.len();
            }
            assert!(found_any > 100, "the test covers enough matches");
        }
    }

    #[test]
    fn sorted_insertions_keep_the_tree_balanced() {
        let mut spans = Spans::default();
        let span = |number: u32| {
            let from = Bytes::copy_from_slice(&number.to_be_bytes());
            (from.clone(), End::Before([&from[..], b"/"].concat().into()))
        };
        let count = 1 << 14;
        for number in (0..count / 2).chain((count / 2..count).rev()) {
            let (from, end) = span(number);
            assert!(spans.insert((1, 0), &from, &end));
        }
        assert!(checked(&spans.root) <= 21, "1.44 times the logarithm");
        for number in (0..count).filter(|number| number % 64 != 5) {
            let (from, end) = span(number);
            assert!(spans.remove((1, 0), &from, &end));
        }
        assert!(checked(&spans.root) <= 12);
    }
}

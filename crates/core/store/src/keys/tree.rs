//! The inner nodes of the tree.
//!
//! ```text
//!                separators   "g"      "p"
//!   Branch       edges     ┌──┴──┐  ┌──┴──┐
//!                       [·,tally] [·,tally] [·,tally]
//!                          │         │         │
//!                       keys < g  g ≤ keys < p  p ≤ keys
//! ```
//!
//! All leaves are at the same depth. Every change descends with `Arc::make_mut`: unshared nodes are changed in place,
//! and nodes shared with a view are copied first. The copies share their separators. Copying a branch costs one atomic
//! increment per child, which is why branches are narrow.

use std::{num::NonZeroU64, sync::Arc};

use super::{
    block::Block,
    head::Head,
    leaf::Leaf,
    tally::{ALLOCATION_BYTES, Tally},
    warm::{load, warm, warm_bytes},
};

/// A branch with more children than this is split. Measured with `benches/keys.rs`: wider branches make reading a little
/// faster, but while readers hold old views each changed path copies one, and the reference counts of its children are
/// scattered in memory.
pub(super) const BRANCH_CHILDREN_MAX: usize = 16;
/// A branch with fewer children than this is merged with a neighbour if possible.
const BRANCH_CHILDREN_MIN: usize = BRANCH_CHILDREN_MAX / 4;
/// A level with fewer nodes than this is expected to be in the processor's cache.
const CACHED_NODES: usize = 64;

/// A subtree, shared with every view that was taken since it last changed.
#[derive(Clone, Debug)]
pub(super) enum Child {
    Leaf(Arc<Leaf>),
    Branch(Arc<Branch>),
}

/// The upper part of a subtree that became too large, and the key that separates the two.
#[derive(Debug)]
pub(super) struct Split {
    pub(super) separator: Vec<u8>,
    pub(super) right: Child,
}

#[derive(Clone, Debug)]
pub(super) struct Edge {
    pub(super) child: Child,
    pub(super) tally: Tally,
    /// Identifies the last change through this edge. Edges with the same stamp lead to equal subtrees.
    pub(super) stamp: Option<NonZeroU64>,
}

/// The state that the changes of one tree share.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The last stamp that was given to an edge.
    pub(super) stamp: u64,
    /// Each change adds the size of its leaf.
    pub(super) leaf_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Branch {
    /// `separators[i]` is above every key of child `i` and not above any key of child `i + 1`.
    pub(super) separators: Block,
    pub(super) edges: Vec<Edge>,
    /// The sum over the edges.
    pub(super) sum: Tally,
    /// No key below was changed after this main revision.
    pub(super) newest: i64,
}

impl Clone for Branch {
    fn clone(&self) -> Branch {
        // Atomic increments wait for their cache misses one by one. These plain loads overlap.
        load(self.edges.iter().map(|edge| edge.child.references()));
        Branch { separators: self.separators.clone(), edges: self.edges.clone(), ..*self }
    }
}

impl Edge {
    pub(super) fn new(child: Child) -> Edge {
        Edge { tally: child.tally(), child, stamp: None }
    }

    /// Whether the subtrees are known to be equal. Reads neither.
    pub(super) fn is_same(&self, other: &Edge) -> bool {
        match (&self.child, &other.child) {
            (Child::Leaf(left), Child::Leaf(right)) => Arc::ptr_eq(left, right),
            (Child::Branch(left), Child::Branch(right)) if Arc::ptr_eq(left, right) => true,
            _ => self.stamp.is_some() && self.stamp == other.stamp,
        }
    }

    /// Records a change of the subtree, and returns it.
    fn child_mut(&mut self, changes: &mut Changes) -> &mut Child {
        changes.stamp += 1;
        self.stamp = NonZeroU64::new(changes.stamp);
        if let Child::Leaf(_) = self.child {
            changes.leaf_bytes = changes.leaf_bytes.saturating_add(self.tally.bytes);
        }
        &mut self.child
    }
}

impl Child {
    pub(super) fn tally(&self) -> Tally {
        match self {
            Child::Leaf(leaf) => leaf.tally(),
            Child::Branch(branch) => branch.tally(),
        }
    }

    /// No key of the subtree was changed after this main revision.
    pub(super) fn newest(&self) -> i64 {
        match self {
            Child::Leaf(leaf) => leaf.newest,
            Child::Branch(branch) => branch.newest,
        }
    }

    /// The only leaf that can contain `key`.
    pub(super) fn leaf_of(&self, key: &[u8]) -> &Leaf {
        let mut child = self;
        loop {
            match child {
                Child::Leaf(leaf) => return leaf,
                Child::Branch(branch) => child = &branch.edges[branch.route(key)].child,
            }
        }
    }

    /// The total and live counts of the keys below `key`.
    pub(super) fn below(&self, key: &[u8]) -> (usize, usize) {
        let mut child = self;
        let (mut keys, mut live) = (0, 0);
        loop {
            match child {
                Child::Leaf(leaf) => {
                    let (more, more_live) = leaf.below(key);
                    return (keys + more, live + more_live);
                }
                Child::Branch(branch) => {
                    let at = branch.route(key);
                    for edge in &branch.edges[..at] {
                        (keys, live) = (keys + edge.tally.keys, live + edge.tally.live);
                    }
                    child = &branch.edges[at].child;
                }
            }
        }
    }

    pub(super) fn update(
        &mut self,
        key: &[u8],
        changes: &mut Changes,
        change: impl FnOnce(Option<Head>) -> Head,
    ) -> Option<Split> {
        match self {
            Child::Leaf(leaf) => {
                let split = Arc::make_mut(leaf).update(key, change)?;
                Some(Split { separator: split.separator, right: Child::Leaf(split.right) })
            }
            Child::Branch(branch) => Arc::make_mut(branch).update(key, changes, change),
        }
    }

    /// Loads the paths of some keys into the processor's cache. The descents advance together, so their misses overlap.
    pub(super) fn warm_paths(&self, keys: &[&[u8]]) {
        let mut nodes = vec![self; keys.len()];
        loop {
            for (node, key) in nodes.iter_mut().zip(keys) {
                let Child::Branch(branch) = node else { return };
                *node = &branch.edges[branch.route(key)].child;
            }
            // The top of the tree is in the cache.
            if nodes.first().is_some_and(|node| node.tally().keys > self.tally().keys / CACHED_NODES) {
                continue;
            }
            Child::warm_nodes(&nodes);
            (0..2).for_each(|at| warm_bytes(nodes.iter().map(|node| node.buffers()[at])));
        }
    }

    /// The keys or separators of the node, and its records.
    pub(super) fn buffers(&self) -> [&[u8]; 2] {
        match self {
            Child::Leaf(leaf) => [leaf.keys.buffer(), leaf.heads.buffer()],
            Child::Branch(branch) => [branch.separators.buffer(), &[]],
        }
    }

    /// Loads some nodes and their edges into the processor's cache.
    pub(super) fn warm_nodes(nodes: &[&Child]) {
        load(nodes.iter().map(|node| node.references() ^ node.newest() as usize));
        let edges = nodes.iter().map(|node| if let Child::Branch(branch) = node { &branch.edges[..] } else { &[] });
        warm(edges, 1, |edge| edge.tally.keys);
    }

    pub(super) fn references(&self) -> usize {
        match self {
            Child::Leaf(leaf) => Arc::strong_count(leaf),
            Child::Branch(branch) => Arc::strong_count(branch),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8], changes: &mut Changes) -> Option<Head> {
        match self {
            Child::Leaf(leaf) => Arc::make_mut(leaf).remove(key),
            Child::Branch(branch) => Arc::make_mut(branch).remove(key, changes),
        }
    }

    fn is_sparse(&self) -> bool {
        match self {
            Child::Leaf(leaf) => leaf.is_sparse(),
            Child::Branch(branch) => branch.edges.len() < BRANCH_CHILDREN_MIN,
        }
    }
}

impl Branch {
    /// Builds a branch over children of equal depth; `separators` has one string fewer.
    pub(super) fn from_parts(separators: Block, edges: Vec<Edge>) -> Branch {
        assert_eq!(separators.len() + 1, edges.len(), "there is one separator between adjacent children");
        let mut sum = Tally::default();
        for edge in &edges {
            sum += edge.tally;
        }
        let newest = edges.iter().map(|edge| edge.child.newest()).max().unwrap_or(0);
        Branch { separators, edges, sum, newest }
    }

    /// Which child holds `key`.
    pub(super) fn route(&self, key: &[u8]) -> usize {
        self.separators.through(key)
    }

    fn tally(&self) -> Tally {
        let own = size_of::<Branch>() + size_of::<Edge>() * self.edges.len() + ALLOCATIONS * ALLOCATION_BYTES;
        Tally { bytes: self.sum.bytes + own + self.separators.memory_bytes(), ..self.sum }
    }

    fn update(
        &mut self,
        key: &[u8],
        changes: &mut Changes,
        change: impl FnOnce(Option<Head>) -> Head,
    ) -> Option<Split> {
        let at = self.route(key);
        let split = self.edges[at].child_mut(changes).update(key, changes, change);
        self.newest = self.newest.max(self.edges[at].child.newest());
        self.recount(at);
        let Split { separator, right } = split?;
        self.newest = self.newest.max(right.newest());
        let edge = Edge::new(right);
        self.sum += edge.tally;
        self.edges.reserve_exact(1);
        self.edges.insert(at + 1, edge);
        self.separators = self.separators.inserted(at, &separator);
        (self.edges.len() > BRANCH_CHILDREN_MAX).then(|| self.split(at + 1))
    }

    fn remove(&mut self, key: &[u8], changes: &mut Changes) -> Option<Head> {
        let at = self.route(key);
        let old = self.edges[at].child_mut(changes).remove(key, changes);
        self.recount(at);
        if self.edges[at].tally.keys == 0 {
            self.drop_edge(at);
        } else if self.edges[at].child.is_sparse() {
            // Merging with one neighbour is enough. Try the lower one first.
            let _ = (at > 0 && self.join(at - 1)) || (at + 1 < self.edges.len() && self.join(at));
        }
        old
    }

    /// Updates the tally of child `at`.
    fn recount(&mut self, at: usize) {
        let edge = &mut self.edges[at];
        let now = edge.child.tally();
        self.sum -= edge.tally;
        self.sum += now;
        edge.tally = now;
    }

    fn drop_edge(&mut self, at: usize) {
        let gone = self.edges.remove(at);
        self.sum -= gone.tally;
        if self.separators.len() > 0 {
            self.separators = self.separators.removed(at.saturating_sub(1));
        }
    }

    /// Merges children `at` and `at + 1` if they fit in one node. Returns whether it did.
    fn join(&mut self, at: usize) -> bool {
        let joined = match (&self.edges[at].child, &self.edges[at + 1].child) {
            (Child::Leaf(low), Child::Leaf(high)) if low.may_join(high) => Child::Leaf(Arc::new(low.joined(high))),
            (Child::Branch(low), Child::Branch(high)) if low.may_join(high) => {
                Child::Branch(Arc::new(low.joined(&self.separators, at, high)))
            }
            (Child::Leaf(_), Child::Leaf(_)) | (Child::Branch(_), Child::Branch(_)) => {
                return false;
            }
            _ => unreachable!("all leaves lie at the same depth"),
        };
        let edge = Edge::new(joined);
        self.sum -= self.edges[at].tally;
        self.sum -= self.edges[at + 1].tally;
        self.sum += edge.tally;
        self.edges[at] = edge;
        self.edges.remove(at + 1);
        self.separators = self.separators.removed(at);
        true
    }

    fn may_join(&self, next: &Branch) -> bool {
        self.edges.len() + next.edges.len() <= BRANCH_CHILDREN_MAX / 4 * 3
    }

    /// Merges two branches. `above[at]` is their separator in the parent.
    fn joined(&self, above: &Block, at: usize, next: &Branch) -> Branch {
        let separators = self.separators.joined(Some(above.get(at)), &next.separators);
        let mut edges = Vec::with_capacity(self.edges.len() + next.edges.len());
        edges.extend_from_slice(&self.edges);
        edges.extend_from_slice(&next.edges);
        Branch::from_parts(separators, edges)
    }

    /// Splits off the upper children. `inserted` is the index of the newest child.
    fn split(&mut self, inserted: usize) -> Split {
        let count = self.edges.len();
        // As in a leaf: growth at the upper end should leave full branches behind.
        let point = if inserted + 1 == count { count / 8 * 7 } else { count / 2 };
        let separator: Vec<u8> = self.separators.get(point - 1).to_vec();
        let right = Branch::from_parts(self.separators.slice(point..count - 1), self.edges.split_off(point));
        self.edges.shrink_to_fit();
        self.separators = self.separators.slice(0..point - 1);
        self.sum -= right.sum;
        Split { separator, right: Child::Branch(Arc::new(right)) }
    }
}

/// The branch itself, its separators and its edges.
const ALLOCATIONS: usize = 3;

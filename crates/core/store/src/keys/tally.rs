//! Additive statistics of a subtree.

use std::ops::{AddAssign, SubAssign};

/// The overhead of an allocation: the allocator's header and rounding, and the two counters of an `Arc`. Used only for
/// the estimate of [`Keys::memory_bytes`](super::Keys::memory_bytes).
pub(super) const ALLOCATION_BYTES: usize = 24;

/// The totals of a subtree. They are stored with the pointer to it, so that counting a range need not descend.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Tally {
    /// Keys, tombstones included.
    pub(super) keys: usize,
    /// Keys without tombstones.
    pub(super) live: usize,
    /// An estimate of the memory in use, in bytes.
    pub(super) bytes: usize,
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.keys += other.keys;
        self.live += other.live;
        self.bytes += other.bytes;
    }
}

impl SubAssign for Tally {
    fn sub_assign(&mut self, other: Tally) {
        self.keys -= other.keys;
        self.live -= other.live;
        self.bytes -= other.bytes;
    }
}

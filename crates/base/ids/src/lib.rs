//! Log indexes, terms and member ids.
//!
//! All three are 64-bit numbers that travel together, so as plain integers they can be swapped unnoticed. Each is
//! therefore a type with only the arithmetic that has a meaning for it. Conversions from and comparisons with `u64`
//! are deliberately omitted: code names the type or the field where a number enters or leaves, as in a message, a file
//! or a metric.
//!
//! Each type prints exactly as its number does, also with `{:?}`, because log lines and error messages contain them.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};

/// The position of an entry in the replicated log, from 1. Index 0 is the position before the first entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct Index(pub u64);

/// An election epoch, which has at most one leader. Term 0 is the time before the first election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct Term(pub u64);

/// A member of the cluster. Operators see it in hexadecimal, so messages print it with `{:x}`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct MemberId(pub u64);

impl Index {
    /// An index that no log reaches.
    pub const MAX: Index = Index(u64::MAX);

    /// The index of the following entry.
    #[inline]
    pub const fn next(self) -> Index {
        Index(self.0 + 1)
    }

    /// The index `entries` later, or `None` beyond [`Index::MAX`].
    #[inline]
    pub fn checked_add(self, entries: u64) -> Option<Index> {
        self.0.checked_add(entries).map(Index)
    }

    /// The index `entries` later, at most [`Index::MAX`].
    #[inline]
    pub const fn saturating_add(self, entries: u64) -> Index {
        Index(self.0.saturating_add(entries))
    }

    /// The index `entries` earlier, at least 0.
    #[inline]
    pub const fn saturating_sub(self, entries: u64) -> Index {
        Index(self.0.saturating_sub(entries))
    }

    /// The number of entries after `earlier` up to this one, or `None` if `earlier` is later.
    #[inline]
    pub const fn checked_since(self, earlier: Index) -> Option<u64> {
        self.0.checked_sub(earlier.0)
    }

    /// The number of entries after `earlier` up to this one, or 0 if `earlier` is later.
    #[inline]
    pub const fn saturating_since(self, earlier: Index) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The indexes from this one to `last`, both included.
    #[inline]
    pub fn through(self, last: Index) -> impl DoubleEndedIterator<Item = Index> + Clone {
        (self.0..=last.0).map(Index)
    }

    /// The indexes from this one on, without an end.
    #[inline]
    pub fn onward(self) -> impl Iterator<Item = Index> + Clone {
        (self.0..).map(Index)
    }
}

impl Add<u64> for Index {
    type Output = Index;

    #[inline]
    fn add(self, entries: u64) -> Index {
        Index(self.0 + entries)
    }
}

impl AddAssign<u64> for Index {
    #[inline]
    fn add_assign(&mut self, entries: u64) {
        self.0 += entries;
    }
}

impl Sub<u64> for Index {
    type Output = Index;

    #[inline]
    fn sub(self, entries: u64) -> Index {
        Index(self.0 - entries)
    }
}

impl SubAssign<u64> for Index {
    #[inline]
    fn sub_assign(&mut self, entries: u64) {
        self.0 -= entries;
    }
}

/// The distance of two indexes is a number of entries.
impl Sub for Index {
    type Output = u64;

    #[inline]
    fn sub(self, earlier: Index) -> u64 {
        self.0 - earlier.0
    }
}

impl Term {
    /// The term of the next election.
    #[inline]
    pub const fn next(self) -> Term {
        Term(self.0 + 1)
    }

    /// The term before this one, which must not be 0.
    #[inline]
    pub const fn previous(self) -> Term {
        Term(self.0 - 1)
    }
}

impl MemberId {
    /// No member, as in "no leader" or "no vote". It is 0 in messages and files.
    pub const NONE: MemberId = MemberId(0);

    /// The id as log fields, metric labels and headers have it: hexadecimal, without leading zeros.
    pub fn hex(self) -> String {
        format!("{self:x}")
    }

    /// This id with the mark of a replica: its lower half is the complement of its upper half.
    ///
    /// The member list has only etcd's fields, so the id is what tells every later leader that a learner stays one.
    pub const fn with_replica_mark(self) -> MemberId {
        MemberId((self.0 >> 32 << 32) | (!self.0 >> 32))
    }

    /// Whether a learner with this id is a replica. One in 2³² other ids also has the mark.
    pub const fn has_replica_mark(self) -> bool {
        self.0 == self.with_replica_mark().0
    }
}

macro_rules! format_as_number {
    ($format:ident for $($id:ident),+) => {$(
        impl fmt::$format for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::$format::fmt(&self.0, f)
            }
        }
    )+};
}

format_as_number!(Display for Index, Term, MemberId);
format_as_number!(Debug for Index, Term, MemberId);
format_as_number!(LowerHex for Index, Term, MemberId);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_of_a_replica_keeps_its_form() {
        let id = MemberId(0x8e9e_05c5_2164_694d);
        assert_eq!(id.with_replica_mark(), MemberId(0x8e9e_05c5_7161_fa3a));
        assert!(id.with_replica_mark().has_replica_mark());
        assert!(!id.has_replica_mark());
        assert!(!MemberId::NONE.has_replica_mark());
    }

    #[test]
    fn ids_print_as_their_numbers() {
        fn printed(id: impl fmt::Display + fmt::Debug + fmt::LowerHex) -> String {
            format!("{id} {id:>6} {id:?} {id:#?} {id:x?} {id:x} {id:016x} {id:#x}")
        }
        for number in [0, 171, u64::MAX] {
            assert_eq!(printed(Index(number)), printed(number));
            assert_eq!(printed(Term(number)), printed(number));
            assert_eq!(printed(MemberId(number)), printed(number));
        }
    }

    #[test]
    fn the_distance_of_two_indexes_counts_entries() {
        assert_eq!(Index(7) - Index(5), 2);
        assert_eq!((Index(7).checked_since(Index(5)), Index(5).checked_since(Index(7))), (Some(2), None));
        assert_eq!((Index(7).saturating_since(Index(5)), Index(5).saturating_since(Index(7))), (2, 0));
    }

    #[test]
    fn indexes_stop_at_their_bounds() {
        assert_eq!(Index(1).saturating_sub(2), Index(0));
        assert_eq!(Index::MAX.saturating_add(1), Index::MAX);
        assert_eq!(Index::MAX.checked_add(1), None);
    }

    #[test]
    fn a_range_includes_both_ends() {
        assert!(Index(2).through(Index(4)).eq([2, 3, 4].map(Index)));
        assert!(Index(2).onward().take(3).eq([2, 3, 4].map(Index)));
        assert_eq!(Index(3).through(Index(2)).next(), None);
    }
}

//! Tells whether two members have applied the same entries, however long ago.
//!
//! Cluster and member ids follow from the flags, so a second bootstrap, a restore and a fork after a rollback all have
//! the ids of the original. Their indexes and terms repeat too. But every request carries an id that its proposer has
//! drawn at its start, and logs can only part where a term begins. The store therefore keeps a mark for the entries at
//! the beginning of each term, up to the first request, and compares those.
//!
//! The marks are derived from the applied entries. They need no entry of their own, also cover the terms of etcd's
//! leaders, and are in no hash. This module never decides which history is the right one.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use twox_hash::XxHash3_64;

use crate::entry::{Entry, EntryKind};
use crate::ids::{Index, Term};
use crate::revision::FIRST_REVISION;

/// How many marks are kept. A term usually has two.
const MARKS_MAX: usize = 512;
/// The term of a bootstrap and of a restore. It has no leader, and its entries may differ between members.
pub const FOUNDING_TERM: Term = Term(1);
/// [`Origin::data`] without keys, users, roles, leases and alarms.
const NO_DATA: u64 = 1;

/// The position of a store, and how it got there. The default is that of an empty store.
///
/// Its text has hexadecimal numbers: `APPLIED.TERM.REVISION`, then the origin as `REVISION.ID.DATA.NATIVE`, then each
/// mark as `INDEX.TERM.REVISION.TAG`, separated by commas. `.0.0` at the end of the origin is omitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// The last applied entry.
    pub applied: Index,
    /// Its term.
    pub term: Term,
    /// The revision after it.
    pub revision: i64,
    origin: Origin,
    /// Ascending, and complete from the first one on.
    marks: Arc<[Mark]>,
}

/// The beginning of a history. A field is 0 if this store has not seen it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Origin {
    /// The revision before the first election. It is above 1 after a restore.
    revision: i64,
    /// The tag of the first request.
    id: u64,
    /// Identifies the keys, users, roles, leases and alarms before the first election.
    data: u64,
    /// See [`Lineage::is_native`].
    is_native: bool,
}

/// An entry at the beginning of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    index: Index,
    term: Term,
    /// The revision before the entry. It is not compared.
    revision: i64,
    /// The hash of a request, or 0 for any other entry.
    tag: u64,
}

/// How two stores are related.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// One has applied all entries of the other.
    Same,
    /// They have different histories. Neither may replace the other.
    Apart {
        /// The last revision that both have, if they are known to have one.
        shared: Option<i64>,
    },
    /// Their marks do not overlap. etcd and older builds keep none.
    Unknown,
}

impl Default for Lineage {
    fn default() -> Lineage {
        Lineage::unmarked(Index(0), Term(0), FIRST_REVISION)
    }
}

impl Lineage {
    /// The lineage of a store at this position that has kept no marks.
    pub fn unmarked(applied: Index, term: Term, revision: i64) -> Lineage {
        let is_native = term <= FOUNDING_TERM && revision != 0;
        let origin = Origin { revision: if is_native { revision } else { 0 }, is_native, ..Origin::default() };
        Lineage { applied, term, revision, origin, marks: Arc::default() }
    }

    /// This lineage at a later position of the same store. An older build may have applied the entries in between. If
    /// one of them needed a mark, all marks are dropped, and only a complete origin remains.
    pub(crate) fn at(&self, applied: Index, term: Term, revision: i64) -> Lineage {
        match self.marks.last() {
            Some(last) if last.term == term && (last.tag != 0 || last.index == applied) => {
                Lineage { applied, term, revision, ..self.clone() }
            }
            None if (self.applied, self.term, self.revision) == (applied, term, revision) => self.clone(),
            _ => Lineage::unmarked(applied, term, revision).with_origin_of(self),
        }
    }

    /// Whether this store has no entry of a leader yet, and its origin is incomplete.
    pub(crate) fn lacks_data_hash(&self) -> bool {
        self.term == FOUNDING_TERM && self.origin.data == 0
    }

    /// Completes that origin. `hash` is 0 without keys, users, roles, leases and alarms.
    pub(crate) fn with_data_hash(mut self, hash: u64) -> Lineage {
        self.origin.data = hash.saturating_add(NO_DATA);
        self
    }

    /// Completes a lineage that an older build or an import has cut with a `saved` one of the same store. One from a
    /// later position cannot be that, and is ignored.
    #[must_use]
    pub fn continuing(self, saved: Option<&Lineage>) -> Lineage {
        let Some(saved) = saved else { return self };
        let is_earlier = saved.applied <= self.applied && saved.term <= self.term && saved.revision <= self.revision;
        if self.has_origin() || !is_earlier {
            return self;
        }

        if self.has_marks() {
            self.with_origin_of(saved)
        } else {
            saved.at(self.applied, self.term, self.revision).with_origin_of(saved)
        }
    }

    /// This lineage at the position of an `earlier` state of the same store.
    #[must_use]
    pub fn back_to(&self, earlier: &Lineage) -> Lineage {
        Lineage { origin: self.origin, marks: self.marks_in(Index(0), earlier.applied).into(), ..*earlier }
    }

    /// Another program may have run in between, so the result is not native.
    fn with_origin_of(mut self, earlier: &Lineage) -> Lineage {
        if earlier.id().is_some() {
            self.origin = earlier.origin;
        }
        self.origin.is_native &= self.term <= FOUNDING_TERM;
        self
    }

    /// Whether the two differ at most in their position.
    pub fn has_marks_of(&self, other: &Lineage) -> bool {
        self.origin == other.origin && self.marks == other.marks
    }

    /// Advances over the next entry, except for the revision. Returns whether the entry got a mark.
    pub fn push(&mut self, entry: &Entry) -> bool {
        // A term gets marks up to its first request, because the entries before it have no random id.
        let is_open = self.marks.last().is_some_and(|last| last.tag == 0);
        let is_marked = entry.term > FOUNDING_TERM && (entry.term != self.term || is_open);

        if self.term <= FOUNDING_TERM {
            self.origin.revision = self.revision;
        }
        self.applied = entry.index;
        self.term = entry.term;
        if !is_marked {
            return false;
        }

        let is_request = entry.kind == EntryKind::Normal && !entry.data.is_empty();
        // The tag 0 is reserved for entries that are not requests.
        let tag = if is_request { XxHash3_64::oneshot(&entry.data).max(1) } else { 0 };
        if self.origin.revision != 0 && self.origin.id == 0 {
            self.origin.id = tag;
        }

        let mark = Mark { index: entry.index, term: entry.term, revision: self.revision, tag };
        self.marks = newest(&self.marks, MARKS_MAX - 1).iter().copied().chain([mark]).collect();
        assert!(self.marks.len() <= MARKS_MAX, "the text of a lineage with more marks could not be read back");
        true
    }

    /// The last term in which the store was at `revision`, as far as the marks reach. A revision that is not positive
    /// stands for the present.
    pub fn term_at(&self, revision: i64) -> Term {
        if revision <= 0 || revision >= self.revision {
            return self.term;
        }

        let begun = self.marks.iter().rfind(|mark| mark.revision <= revision);
        begun.or(self.marks.first()).map_or(self.term, |mark| mark.term)
    }

    /// The same lineage with only its newest `count` marks.
    #[must_use]
    pub fn shortened(&self, count: usize) -> Lineage {
        Lineage { marks: newest(&self.marks, count).into(), ..self.clone() }
    }

    /// Whether this history is known to have begun with the data of a backup.
    pub fn is_restored(&self) -> bool {
        self.origin.revision > FIRST_REVISION || self.origin.data > NO_DATA
    }

    /// The number that identifies the bootstrap or restore that began this history, if this store has seen it.
    pub fn id(&self) -> Option<u64> {
        Some(self.origin.id).filter(|&id| id != 0)
    }

    /// Whether this store knows how its history began. It does not if that was before an upgrade or an import.
    pub fn has_origin(&self) -> bool {
        self.origin.revision != 0
    }

    /// Whether every member that has run in this history has known its origin. A store without one is then a stranger.
    pub fn is_native(&self) -> bool {
        self.origin.is_native
    }

    /// Records that a member has run that may not know the origin, such as one of etcd or an older build.
    pub fn end_native(&mut self) {
        self.origin.is_native = false;
    }

    /// Whether it has marks. Without them, it is provably an ancestor only if it [is blank](Lineage::is_blank).
    pub fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Whether this store has applied nothing but a bootstrap, and so has nothing to lose.
    pub fn is_blank(&self) -> bool {
        self.term <= FOUNDING_TERM && self.revision == FIRST_REVISION && !self.is_restored()
    }

    /// Whether the two are known to come from different bootstraps or restores.
    pub fn has_other_origin(&self, other: &Lineage) -> bool {
        known_to_differ(self.origin.revision.cast_unsigned(), other.origin.revision.cast_unsigned())
            || known_to_differ(self.origin.id, other.origin.id)
            || known_to_differ(self.origin.data, other.origin.data)
    }

    /// Whether this is a restored backup to which no leader has added anything.
    pub fn is_fresh_restore(&self) -> bool {
        self.term == FOUNDING_TERM && self.is_restored()
    }

    /// Whether `other` provably has everything that this store has applied.
    pub fn is_ancestor_of(&self, other: &Lineage) -> bool {
        self.applied <= other.applied && self.relation(other) == Relation::Same
    }

    /// Whether this store provably has all that was written up to `revision` in the history of `earlier`, which may
    /// have gone on since. The two can have parted at any mark that `earlier` has not seen.
    pub fn continues(&self, earlier: &Lineage, revision: i64) -> bool {
        let is_shared = self.marks.iter().all(|mark| mark.index <= earlier.applied || mark.revision >= revision);
        !earlier.is_blank() && earlier.is_ancestor_of(self) && revision <= self.revision && is_shared
    }

    /// Whether the two stores provably have different histories.
    pub fn is_apart_from(&self, other: &Lineage) -> bool {
        matches!(self.relation(other), Relation::Apart { .. })
    }

    /// Compares two stores. The result is the same in both directions.
    pub fn relation(&self, other: &Lineage) -> Relation {
        let (behind, ahead) = if self.applied <= other.applied { (self, other) } else { (other, self) };
        if behind.is_blank() {
            return Relation::Same;
        }
        if self.has_other_origin(other) {
            return Relation::Apart { shared: None };
        }

        // Only the range that both cover is compared, because either may have dropped its oldest marks.
        let start = match (behind.marks.first(), ahead.marks.first()) {
            (Some(one), Some(two)) => one.index.max(two.index),
            _ => Index::MAX,
        };
        let own = behind.marks_in(start, behind.applied);
        let others = ahead.marks_in(start, behind.applied);

        let equal = own.iter().zip(others).take_while(|(one, two)| one.is_same_entry(two)).count();
        // Entries other than requests can be equal in unrelated histories.
        let has_common_request = own[..equal].iter().any(|mark| mark.tag != 0);
        if let Some(fork) = own.get(equal).into_iter().chain(others.get(equal)).min_by_key(|mark| mark.index) {
            return Relation::Apart { shared: has_common_request.then_some(fork.revision) };
        }

        let term_there = ahead.term_of_entry(behind.applied);
        if behind.term > ahead.term || term_there.is_some_and(|term| term != behind.term) {
            return Relation::Apart { shared: None };
        }

        if has_common_request { Relation::Same } else { Relation::Unknown }
    }

    /// The term of the entry at `index`, if it is known. `index` must not be after the last applied entry.
    fn term_of_entry(&self, index: Index) -> Option<Term> {
        // Marks are complete from the first one on, so they give the term at every later index.
        match self.marks.iter().rfind(|mark| mark.index <= index) {
            Some(mark) => Some(mark.term),
            None if index == self.applied => Some(self.term),
            None => None,
        }
    }

    /// The marks from `first` to `last`, both included.
    fn marks_in(&self, first: Index, last: Index) -> &[Mark] {
        let marks = &self.marks[self.marks.partition_point(|mark| mark.index < first)..];
        &marks[..marks.partition_point(|mark| mark.index <= last)]
    }
}

impl Mark {
    /// Whether the two mark the same entry. The revisions are ignored, because a write-ahead log does not tell them.
    fn is_same_entry(&self, other: &Mark) -> bool {
        self.index == other.index && self.term == other.term && self.tag == other.tag
    }

    /// Reads `INDEX.TERM.REVISION.TAG`.
    fn parse(text: &str) -> Result<Mark, Malformed> {
        let [index, term, revision, tag] = numbers(Some(text))?;
        Ok(Mark { index: Index(index), term: Term(term), revision: revision.cast_signed(), tag })
    }
}

/// Compares a field of two origins, in which 0 stands for an unknown value.
fn known_to_differ(one: u64, two: u64) -> bool {
    one != 0 && two != 0 && one != two
}

fn newest(marks: &[Mark], count: usize) -> &[Mark] {
    &marks[marks.len().saturating_sub(count)..]
}

impl fmt::Display for Lineage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Lineage { applied, term, revision, origin, marks } = self;
        let Origin { revision: first, id, data, is_native } = *origin;

        write!(out, "{applied:x}.{term:x}.{revision:x},{first:x}.{id:x}")?;
        if data != 0 || is_native {
            write!(out, ".{data:x}.{}", u8::from(is_native))?;
        }
        marks.iter().try_for_each(|it| write!(out, ",{:x}.{:x}.{:x}.{:x}", it.index, it.term, it.revision, it.tag))
    }
}

/// The text is not that of a [`Lineage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed lineage")]
pub struct Malformed;

impl FromStr for Lineage {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Lineage, Malformed> {
        let mut parts = text.split(',');
        let [applied, term, revision] = numbers(parts.next())?;

        let origin = parts.next();
        let [first, id, data, native] = numbers(origin).or(numbers(origin).map(|[first, id]| [first, id, 0, 0]))?;
        let origin = Origin { revision: first.cast_signed(), id, data, is_native: native == 1 };

        let marks: Arc<[Mark]> = parts.map(Mark::parse).collect::<Result<_, _>>()?;
        if marks.len() > MARKS_MAX || !marks.is_sorted_by(|one, two| one.index < two.index) {
            return Err(Malformed);
        }

        Ok(Lineage { applied: Index(applied), term: Term(term), revision: revision.cast_signed(), origin, marks })
    }
}

/// Reads exactly `N` hexadecimal numbers that are separated by dots.
fn numbers<const N: usize>(part: Option<&str>) -> Result<[u64; N], Malformed> {
    let parsed = part.ok_or(Malformed)?.split('.').map(|number| u64::from_str_radix(number, 16).map_err(|_| Malformed));
    parsed.collect::<Result<Vec<u64>, _>>()?.try_into().map_err(|_| Malformed)
}

#[cfg(test)]
mod tests;

//! The tail of the log: every entry after the last compaction, in memory.
//!
//! ```text
//!   compacted │ before.index+1 ........ durable ........ taken ........ last
//!             │ ◀── held here, in order, without holes ─────────────────────▶
//! ```
//!
//! Entries up to `taken` have been passed to the Log. Entries up to `durable` are on disk, *and no write in flight can
//! change them*. When entries are replaced, the caller must also cut the claims of writes in flight (see `writes`), so
//! that a late acknowledgement does not mark the new entries as durable. `Raft`, not the tail, protects committed
//! entries.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use crate::{Entry, Index, Term};

/// The in-memory entries. See the module documentation.
#[derive(Clone, Hash, Debug)]
pub(crate) struct Tail {
    /// Position (and term) just before the first entry.
    before: (Index, Term),
    entries: VecDeque<Entry>,
    /// Positions of the entries that change the configuration.
    changes: VecDeque<Index>,
    taken: Index,
    durable: Index,
    /// Payload bytes held.
    bytes: usize,
}

impl Tail {
    /// A tail read back from disk. The entries must follow `before` without a gap and with terms that never decrease.
    pub(crate) fn new(before: (Index, Term), entries: Vec<Entry>) -> Tail {
        let last = before.0 + entries.len() as u64;
        let mut tail = Tail::empty(before);
        tail.extend(entries);
        tail.taken = last;
        tail.durable = last;
        tail
    }

    fn empty(before: (Index, Term)) -> Tail {
        Tail {
            before,
            entries: VecDeque::new(),
            changes: VecDeque::new(),
            taken: before.0,
            durable: before.0,
            bytes: 0,
        }
    }

    /// The lowest index held.
    pub(crate) fn first(&self) -> Index {
        self.before.0 + 1
    }

    pub(crate) fn last_index(&self) -> Index {
        self.before.0 + self.entries.len() as u64
    }

    pub(crate) fn last_term(&self) -> Term {
        self.entries.back().map_or(self.before.1, |entry| entry.term)
    }

    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    pub(crate) fn taken(&self) -> Index {
        self.taken
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn at(&self, index: Index) -> Option<&Entry> {
        let offset = index.checked_since(self.first())?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// The term at `index`; `None` when it is compacted away or beyond the end.
    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        if index == self.before.0 {
            return Some(self.before.1);
        }
        self.at(index).map(|entry| entry.term)
    }

    pub(crate) fn matches(&self, index: Index, term: Term) -> bool {
        self.term(index) == Some(term)
    }

    /// Adds entries at the end.
    pub(crate) fn extend(&mut self, entries: impl IntoIterator<Item = Entry>) {
        let mut last_term = self.last_term();
        for entry in entries {
            assert_eq!(entry.index, self.last_index() + 1, "log entries must follow each other without a gap");
            assert!(entry.term >= last_term, "terms never decrease along a log: {} after {last_term}", entry.term);
            last_term = entry.term;
            self.bytes += entry.data.len();
            if entry.kind.is_change() {
                self.changes.push_back(entry.index);
            }
            self.entries.push_back(entry);
        }
    }

    /// Removes everything from `from` on, durable or not.
    pub(crate) fn truncate(&mut self, from: Index) {
        assert!(from >= self.first(), "entries before {} are compacted and cannot be replaced", self.first());
        while self.last_index() >= from {
            let entry = self.entries.pop_back().expect("the last index lies above the first");
            self.bytes -= entry.data.len();
        }
        while self.changes.back().is_some_and(|change| *change >= from) {
            self.changes.pop_back();
        }
        self.taken = self.taken.min(from - 1);
        self.durable = self.durable.min(from - 1);
    }

    /// Discards all entries and restarts after a snapshot. The durable index is limited to `keep_durable`.
    pub(crate) fn restart(&mut self, before: (Index, Term), keep_durable: Index) {
        let durable = self.durable.min(keep_durable);
        *self = Tail::empty(before);
        self.durable = durable;
    }

    /// Forgets entries up to and including `index`.
    pub(crate) fn compact(&mut self, index: Index) {
        assert!(index <= self.durable, "only durable entries may be compacted");
        while self.before.0 < index {
            let entry = self.entries.pop_front().expect("compaction stays within the log");
            self.bytes -= entry.data.len();
            self.before = (entry.index, entry.term);
        }
        while self.changes.front().is_some_and(|change| *change <= index) {
            self.changes.pop_front();
        }
    }

    /// Entries from `from` on: as many as fit in `bytes_max` of encoded length, but at least one if there is any.
    pub(crate) fn batch(&self, from: Index, bytes_max: usize) -> Vec<Entry> {
        assert!(from >= self.first(), "entry {from} is compacted");
        let start = (from - self.first()) as usize;
        if start >= self.entries.len() {
            return Vec::new();
        }
        batch(self.entries.range(start..), bytes_max)
    }

    /// A copy of every entry in the range, which must be held.
    pub(crate) fn slice(&self, range: RangeInclusive<Index>) -> Vec<Entry> {
        self.range(range).cloned().collect()
    }

    /// The same without copies.
    pub(crate) fn range(&self, range: RangeInclusive<Index>) -> impl Iterator<Item = &Entry> {
        if range.is_empty() {
            return self.entries.range(..0);
        }
        assert!(*range.start() >= self.first(), "entry {} is compacted", range.start());
        assert!(*range.end() <= self.last_index(), "entry {} does not exist", range.end());
        let start = (*range.start() - self.first()) as usize;
        let end = (*range.end() - self.first()) as usize;
        self.entries.range(start..=end)
    }

    /// Whether some entries have not been passed to the Log yet.
    pub(crate) fn has_untaken(&self) -> bool {
        self.taken < self.last_index()
    }

    /// Returns the entries that the Log must write next, and marks them as taken.
    pub(crate) fn take(&mut self) -> Vec<Entry> {
        let entries = self.slice(self.taken + 1..=self.last_index());
        self.taken = self.last_index();
        entries
    }

    /// Records that the Log is durable up to `index`.
    pub(crate) fn durable_to(&mut self, index: Index) {
        assert!(index <= self.taken, "the Log cannot hold entry {index}: it was given entries up to {}", self.taken);
        self.durable = self.durable.max(index);
    }

    /// The highest index at or below `index` whose term is at most `term`, and its term. This is the best guess for
    /// where this log matches another that has `term` at `index`. A term of zero means that it is unknown.
    pub(crate) fn conflict_hint(&self, index: Index, term: Term) -> (Index, Term) {
        if index > self.last_index() || index < self.before.0 {
            return (index, Term(0));
        }
        let not_above = self.entries.partition_point(|entry| entry.term <= term) as u64;
        let guess = index.min(self.before.0 + not_above);
        if guess == self.before.0 && self.before.1 > term {
            return (guess.saturating_sub(1), Term(0));
        }
        (guess, self.term(guess).expect("the guess lies within the log"))
    }

    /// Whether an entry after `after` and up to `to` changes the configuration.
    pub(crate) fn has_change(&self, after: Index, to: Index) -> bool {
        let next = self.changes.partition_point(|change| *change <= after);
        self.changes.get(next).is_some_and(|change| *change <= to)
    }

    /// The payload bytes of the entries of `term` in `(after, to]`.
    pub(crate) fn payload(&self, after: Index, to: Index, term: Term) -> usize {
        let start = after.max(self.before.0) - self.before.0;
        let end = to.clamp(self.before.0 + start, self.last_index()) - self.before.0;
        let range = self.entries.range(start as usize..end as usize);
        range.filter(|entry| entry.term == term).map(|entry| entry.data.len()).sum()
    }
}

/// Copies as many of the first entries as fit in `bytes_max` of encoded length, but at least one if there is any.
pub(crate) fn batch<'a>(entries: impl Iterator<Item = &'a Entry> + Clone, bytes_max: usize) -> Vec<Entry> {
    let mut bytes = 0;
    let fitting = entries.clone().take_while(|entry| {
        let fits_alone = bytes == 0;
        bytes += entry.encoded_len();
        fits_alone || bytes <= bytes_max
    });
    // Counting first allocates once.
    entries.take(fitting.count()).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EntryKind;
    use bytes::Bytes;

    fn entry(index: u64, term: u64) -> Entry {
        Entry { kind: EntryKind::Normal, term: Term(term), index: Index(index), data: Bytes::from_static(b"12345678") }
    }

    fn tail(terms: &[u64]) -> Tail {
        let entries = terms.iter().zip(1..).map(|(term, index)| entry(index, *term)).collect();
        Tail::new((Index(0), Term(0)), entries)
    }

    #[test]
    fn terms_and_ends() {
        let tail = Tail::new((Index(10), Term(2)), vec![entry(11, 2), entry(12, 3)]);
        assert_eq!((tail.first(), tail.last_index(), tail.last_term()), (Index(11), Index(12), Term(3)));
        assert_eq!(tail.term(Index(9)), None);
        assert_eq!(tail.term(Index(10)), Some(Term(2)));
        assert_eq!(tail.term(Index(12)), Some(Term(3)));
        assert_eq!(tail.term(Index(13)), None);
        assert_eq!((tail.durable(), tail.has_untaken()), (Index(12), false));
    }

    #[test]
    fn truncating_lowers_the_durable_index() {
        let mut tail = tail(&[1, 1, 1]);
        tail.truncate(Index(2));
        tail.extend([entry(2, 2), entry(3, 2)]);
        assert_eq!(tail.durable(), Index(1));
        assert_eq!(tail.take().len(), 2);
        assert!(!tail.has_untaken());
        tail.durable_to(Index(3));
        assert_eq!(tail.durable(), Index(3));
        assert_eq!(tail.bytes(), 24);
    }

    #[test]
    fn batches_hold_at_least_one_entry() {
        let tail = tail(&[1, 1, 1]);
        let one = tail.at(Index(1)).unwrap().encoded_len();
        assert_eq!(tail.batch(Index(1), 0).len(), 1);
        assert_eq!(tail.batch(Index(1), 2 * one).len(), 2);
        assert_eq!(tail.batch(Index(2), usize::MAX).len(), 2);
        assert_eq!(tail.batch(Index(4), usize::MAX).len(), 0);
    }

    #[test]
    fn compaction_keeps_the_last_position() {
        let mut tail = tail(&[1, 2, 3]);
        tail.compact(Index(2));
        assert_eq!((tail.first(), tail.term(Index(2)), tail.term(Index(1))), (Index(3), Some(Term(2)), None));
        tail.compact(Index(1));
        assert_eq!(tail.first(), Index(3), "compacting backwards does nothing");
        tail.compact(Index(3));
        assert_eq!((tail.last_index(), tail.last_term(), tail.bytes()), (Index(3), Term(3), 0));
    }

    #[test]
    fn conflict_hints() {
        // The examples of etcd's stepLeader.
        let leader = tail(&[1, 3, 3, 3, 5, 5, 5, 5, 5]);
        assert_eq!(leader.conflict_hint(Index(6), Term(2)), (Index(1), Term(1)));
        let follower = tail(&[1, 3, 3, 4, 4, 5, 5, 5, 6]);
        assert_eq!(follower.conflict_hint(Index(8), Term(3)), (Index(3), Term(3)));
        assert_eq!(follower.conflict_hint(Index(12), Term(3)), (Index(12), Term(0)));
        assert_eq!(follower.conflict_hint(Index(9), Term(6)), (Index(9), Term(6)));
        assert_eq!(follower.conflict_hint(Index(9), Term(0)), (Index(0), Term(0)));
        let mut compacted = tail(&[2, 2, 4, 4]);
        compacted.compact(Index(2));
        assert_eq!(compacted.conflict_hint(Index(4), Term(3)), (Index(2), Term(2)));
        assert_eq!(compacted.conflict_hint(Index(4), Term(1)), (Index(1), Term(0)));
        assert_eq!(compacted.conflict_hint(Index(1), Term(1)), (Index(1), Term(0)));
    }

    #[test]
    fn changes_are_found_without_looking_at_entries() {
        let mut tail = tail(&[1, 1]);
        let mut change = entry(3, 1);
        change.kind = EntryKind::ConfChange;
        tail.extend([change, entry(4, 1)]);
        assert!(tail.has_change(Index(0), Index(4)) && tail.has_change(Index(2), Index(3)));
        assert!(!tail.has_change(Index(3), Index(4)) && !tail.has_change(Index(0), Index(2)));
        tail.truncate(Index(3));
        assert!(!tail.has_change(Index(0), Index(9)));
    }

    #[test]
    fn payload_counts_one_term() {
        let tail = tail(&[1, 2, 2, 2]);
        assert_eq!(tail.payload(Index(0), Index(3), Term(2)), 16);
        assert_eq!(tail.payload(Index(3), Index(9), Term(2)), 8);
        assert_eq!(tail.payload(Index(4), Index(4), Term(2)), 0);
    }
}

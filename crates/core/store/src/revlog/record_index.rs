//! The index of one segment: an entry for each record, in revision order.
//!
//! An entry has the location of its record and the revisions of earlier changes of its key, but not the key. It takes
//! 5 to 10 bytes of memory. History is searched here, and only the records that are wanted are read.

use std::sync::Arc;

use super::append_list::AppendList;
use super::page::{IndexEntry, PAGE_ENTRIES, Page, Place, distance};
use crate::revision::Revision;

/// An append-only index. Cloning takes a snapshot in constant time.
#[derive(Clone, Debug)]
pub(crate) struct RecordIndex {
    /// The full pages, each with its first revision.
    full: AppendList<(Revision, Arc<Page>)>,
    open: Option<Arc<Page>>,
    /// The revision and the end offset of the last entry that was pushed.
    last: (Revision, u32),
    /// The memory of the full pages.
    full_bytes: usize,
}

/// A place in an index.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cursor {
    page: usize,
    place: Place,
}

impl Cursor {
    /// The number of entries before it.
    pub(crate) fn number(&self) -> usize {
        self.page * PAGE_ENTRIES + self.place.number
    }
}

impl RecordIndex {
    pub(crate) fn new() -> RecordIndex {
        RecordIndex { full: AppendList::new(), open: None, last: Default::default(), full_bytes: 0 }
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.full.len() * PAGE_ENTRIES + self.open.as_ref().map_or(0, |page| page.len())
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.full_bytes + self.open.as_ref().map_or(0, |page| page.memory_bytes())
    }

    /// Appends the entry of the next record.
    pub(crate) fn push(&mut self, entry: &IndexEntry) {
        assert!(self.last.0 < entry.revision, "revisions of the log ascend");
        let page = self.open.get_or_insert_with(|| Arc::new(Page::new(entry.revision)));
        Arc::make_mut(page).push(entry, self.last);
        self.last = (entry.revision, entry.offset + entry.size);
        self.close_if_full();
    }

    fn close_if_full(&mut self) {
        if let Some(page) = self.open.take_if(|page| page.len() == PAGE_ENTRIES) {
            self.full_bytes += page.memory_bytes() + size_of::<(Revision, Arc<Page>)>();
            self.full.push((page.first, page));
        }
    }

    fn page(&self, number: usize) -> Option<&Page> {
        if number < self.full.len() {
            return Some(&self.full.get(number).1);
        }
        if number == self.full.len() { self.open.as_deref() } else { None }
    }

    /// A cursor at most a few entries before `revision`.
    pub(crate) fn seek(&self, revision: Revision) -> Cursor {
        let page = match &self.open {
            Some(open) if open.first <= revision => self.full.len(),
            _ => self.full_page_of(revision),
        };
        Cursor { page, place: self.page(page).map(|page| page.seek(Place::default(), revision)).unwrap_or_default() }
    }

    /// The last full page that begins at or before `revision`, or 0.
    fn full_page_of(&self, revision: Revision) -> usize {
        let has_begun = |page: usize| page < self.full.len() && self.full.get(page).0 <= revision;
        if !has_begun(0) {
            return 0;
        }
        let guess = distance(self.full.get(0).0, revision) / PAGE_ENTRIES;
        if has_begun(guess) && !has_begun(guess + 1) {
            return guess;
        }
        self.full.partition_point(|(first, _)| *first <= revision).saturating_sub(1)
    }

    /// Returns the entry at `cursor`, and advances it.
    pub(crate) fn next(&self, cursor: &mut Cursor) -> Option<IndexEntry> {
        loop {
            if let Some(entry) = self.page(cursor.page)?.next(&mut cursor.place) {
                return Some(entry);
            }
            *cursor = Cursor { page: cursor.page + 1, place: Place::default() };
        }
    }

    /// The entry of `revision`, and the number of entries before it.
    pub(crate) fn find(&self, revision: Revision) -> Option<(IndexEntry, usize)> {
        self.find_at(&mut self.seek(revision), revision)
    }

    /// Like [`RecordIndex::find`], with a cursor that has not passed `revision`. Afterwards it has passed no later one.
    #[inline]
    pub(crate) fn find_after(&self, cursor: &mut Cursor, revision: Revision) -> Option<(IndexEntry, usize)> {
        if self.page(cursor.page + 1).is_some_and(|next| next.first <= revision) {
            *cursor = self.seek(revision);
        } else {
            cursor.place = self.page(cursor.page)?.seek(cursor.place, revision);
        }
        let before = *cursor;
        let found = self.find_at(cursor, revision);
        if found.is_none() {
            *cursor = before;
        }
        found
    }

    #[inline]
    fn find_at(&self, cursor: &mut Cursor, revision: Revision) -> Option<(IndexEntry, usize)> {
        let page = self.page(cursor.page)?;
        loop {
            let entry = page.next(&mut cursor.place)?;
            if entry.revision >= revision {
                return (entry.revision == revision).then(|| (entry, cursor.number() - 1));
            }
        }
    }

    /// Appends the page with this number as the index file has it. Returns false if there is none.
    pub(crate) fn encode_page(&self, number: usize, out: &mut Vec<u8>) -> bool {
        self.page(number).map(|page| page.encode(out)).is_some()
    }

    /// Adds the next page from the index file. No entry may be pushed afterwards.
    pub(crate) fn decode_page(&mut self, rest: &mut &[u8]) -> Option<()> {
        let page = Page::decode(rest)?;
        if self.open.is_some() {
            return None;
        }
        self.open = Some(Arc::new(page));
        self.close_if_full();
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::revlog::skip::Skip;

    /// Changes of `keys` keys in turn. `next` returns the revision and the padding of a change.
    fn filled(
        count: usize,
        keys: usize,
        next: impl Fn(usize, Revision) -> (Revision, u32),
    ) -> (RecordIndex, Vec<IndexEntry>) {
        let (mut index, mut entries) = (RecordIndex::new(), Vec::<IndexEntry>::new());
        for number in 0..count {
            let (revision, padding) = next(number, index.last.0);
            let previous = number.checked_sub(keys).map(|at| entries[at].revision);
            let skip = Skip::after(previous, |at| index.find(at).map(|(entry, _)| entry.skip));
            let (offset, size) = (index.last.1 + padding, 200 + number as u32 % 300);
            entries.push(IndexEntry { revision, tombstone: number % 5 == 0, offset, size, previous, skip });
            index.push(&entries[number]);
        }
        (index, entries)
    }

    #[test]
    fn every_entry_is_found_in_memory_and_after_a_round_trip() {
        let (index, entries) = filled(3_000, 3, |number, last| match number % 11 {
            1..4 => (Revision { sub: last.sub + 1, ..last }, 0),
            4 => (Revision { sub: last.sub + 700, ..last }, 60),
            7 => (Revision { main: last.main + (1 << 40), sub: 2 }, 100_000),
            _ => (Revision { main: last.main + 1, sub: 0 }, 0),
        });
        let mut bytes = Vec::new();
        assert_eq!((0..).take_while(|page| index.encode_page(*page, &mut bytes)).count(), 12);
        let (mut decoded, mut rest) = (RecordIndex::new(), &bytes[..]);
        while !rest.is_empty() {
            decoded.decode_page(&mut rest).unwrap();
        }
        for index in [index, decoded] {
            let mut cursor = Cursor::default();
            assert_eq!(std::iter::from_fn(|| index.next(&mut cursor)).collect::<Vec<_>>(), entries);
            for (number, entry) in entries.iter().enumerate() {
                assert_eq!(index.find(entry.revision), Some((*entry, number)));
                assert_eq!(index.find(Revision { sub: 500, ..entry.revision }), None);
            }
            assert_eq!(index.find(Revision::default()), None);
            for stride in [1, 2, 7, 8, 9, 255, 256, 700] {
                let mut cursor = Cursor::default();
                for (number, entry) in entries.iter().enumerate().step_by(stride) {
                    assert_eq!(index.find_after(&mut cursor, entry.revision), Some((*entry, number)));
                    let next = Revision { sub: entry.revision.sub + 1, ..entry.revision };
                    assert_eq!(index.find_after(&mut cursor.clone(), next), index.find(next));
                    if index.find(next).is_none() {
                        assert_eq!(index.find_after(&mut cursor, next), None, "a miss passes no entry");
                    }
                }
            }
        }
    }

    /// etcd keeps 16 bytes for each revision, in slices with spare capacity.
    #[test]
    fn an_entry_takes_less_than_ten_bytes() {
        let (index, entries) = filled(100_000, 1_000, |_, last| (Revision { main: last.main + 1, sub: 0 }, 0));
        assert!(index.memory_bytes() < 10 * entries.len(), "{} bytes", index.memory_bytes());
    }
}

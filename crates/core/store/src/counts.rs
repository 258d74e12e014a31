//! Remembers the counts of recent ranges at old revisions, so that paging takes linear time.
//!
//! Each page has the number of keys from its start to the end of the list. At an old revision, counting takes a step
//! for each key that has changed since. History does not change, so the count of a page is that of the previous page,
//! minus the keys between their starts. In a descending list, the end moves instead of the start.

use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;

use crate::keys::{KeyRange, Keys};

/// The lists that can be paged at once without counting again.
const LISTS_MAX: usize = 128;
/// A range with fewer keys is not remembered.
const KEYS_MIN: usize = 256;
/// Nor is one with longer bounds.
const BOUNDS_BYTES_MAX: usize = 4 << 10;

/// The number of keys in a range at a main revision.
#[derive(Debug)]
struct Counted {
    at: i64,
    from: Vec<u8>,
    end: Option<Vec<u8>>,
    count: i64,
}

impl Counted {
    /// The rest of this range, if a range with these bounds is its first or its last part.
    fn beyond<'a>(&'a self, from: &'a [u8], end: Option<&'a [u8]>) -> Option<KeyRange<'a>> {
        match (end, self.end.as_deref()) {
            (end, own) if end == own && *self.from <= *from => Some(KeyRange::Span { from: &self.from, end: from }),
            _ if *self.from != *from => None,
            (Some(end), None) => Some(KeyRange::From(end)),
            (Some(end), Some(own)) if end < own => Some(KeyRange::Span { from: end, end: own }),
            _ => None,
        }
    }
}

/// Recent counts, oldest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts(Arc<Mutex<VecDeque<Counted>>>);

impl Counts {
    /// The number of keys in `range` at the past main revision `at`. `count` computes that for any range.
    pub(crate) fn of(&self, keys: &Keys, range: KeyRange<'_>, at: i64, count: impl Fn(KeyRange<'_>) -> i64) -> i64 {
        let (from, end) = match range {
            KeyRange::One(_) => return count(range),
            KeyRange::Span { from, end } => (from, Some(end)),
            KeyRange::From(from) => (from, None),
        };
        let size = keys.count(range);
        if size < KEYS_MIN || from.len() + end.map_or(0, <[u8]>::len) > BOUNDS_BYTES_MAX {
            return count(range);
        }
        let from_earlier = self.take(keys, at, from, end).and_then(|earlier| {
            let between = earlier.beyond(from, end)?;
            (keys.count(between) < size).then(|| earlier.count - count(between))
        });
        let count = from_earlier.unwrap_or_else(|| count(range));
        let mut recent = self.lock();
        if recent.len() == LISTS_MAX {
            recent.pop_front();
        }
        recent.push_back(Counted { at, from: from.to_vec(), end: end.map(<[u8]>::to_vec), count });
        count
    }

    /// Removes the count of the same list that has the fewest keys beyond these bounds.
    fn take(&self, keys: &Keys, at: i64, from: &[u8], end: Option<&[u8]>) -> Option<Counted> {
        let mut recent = self.lock();
        let same_revision = recent.iter().enumerate().filter(|(_, counted)| counted.at == at);
        let earlier = same_revision.filter_map(|(position, counted)| Some((position, counted.beyond(from, end)?)));
        let (position, _) = earlier.min_by_key(|(_, between)| keys.count(*between))?;
        recent.remove(position)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Counted>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::keys::{Head, Location};
    use crate::revision::Revision;

    fn key(number: i64) -> Vec<u8> {
        format!("{number:06}").into_bytes()
    }

    fn keys() -> Keys {
        let location = Location { segment: 0, offset: 0, size_bytes: 0 };
        let head = Head { modified: Revision::default(), created: 1, version: 1, lease: 0, location };
        Keys::bulk((0..20_000).map(|number| (key(number), head)))
    }

    #[test]
    fn a_descending_list_visits_each_key_about_twice() {
        let (keys, counts, visited) = (keys(), Counts::default(), Cell::new(0));
        let count = |range: KeyRange<'_>| {
            visited.set(visited.get() + keys.count(range));
            keys.count(range) as i64
        };
        assert_eq!(counts.of(&keys, KeyRange::From(&key(50)), 1, count), 19_950);
        for end in (1..200).rev().map(|page| page * 100) {
            assert_eq!(counts.of(&keys, KeyRange::Span { from: &key(50), end: &key(end) }, 1, count), end - 50);
        }
        assert!(visited.get() < 41_000, "{} keys were visited", visited.get());
    }

    #[test]
    fn lists_that_are_paged_at_once_visit_each_key_about_twice() {
        let (keys, counts) = (keys(), Counts::default());
        let visited = Cell::new(0);
        for page in 0..200 {
            // At revision `at`, each key counts `at` times.
            for (at, first, end) in [(1, 0, 20_000), (1, 5_000, 20_000), (2, 0, 20_000), (1, 0, 9_000)] {
                let count = |range: KeyRange<'_>| {
                    visited.set(visited.get() + keys.count(range));
                    at * keys.count(range) as i64
                };
                let from = first + page * 100;
                let range = KeyRange::Span { from: &key(from), end: &key(end) };
                assert_eq!(counts.of(&keys, range, at, count), at * (end - from).max(0));
            }
        }
        // The lists have 64,000 keys. The second one begins with the count of the first, which is then counted again.
        assert!(visited.get() < 2 * 64_000 + 20_000, "{} keys were visited", visited.get());
    }
}

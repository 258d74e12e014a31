//! Remembers the counts of recent ranges at old revisions, so that paging in ascending order takes linear time.
//!
//! Each page has the number of keys from its start to the end of the list. At an old revision, counting takes a step
//! for each key that has changed since. History does not change, so the count of a page is that of the previous page,
//! minus the keys between their starts.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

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
        let from_earlier = self.take(at, from, end).and_then(|earlier| {
            let between = KeyRange::Span { from: &earlier.from, end: from };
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

    /// Removes the count of the same list that starts closest before `from`, or at it.
    fn take(&self, at: i64, from: &[u8], end: Option<&[u8]>) -> Option<Counted> {
        let mut recent = self.lock();
        let precedes = |counted: &Counted| counted.at == at && counted.end.as_deref() == end && *counted.from <= *from;
        let earlier = recent.iter().enumerate().filter(|(_, counted)| precedes(counted));
        let (position, _) = earlier.max_by_key(|(_, counted)| &counted.from)?;
        recent.remove(position)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Counted>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::keys::{Head, Location};
    use crate::revision::Revision;

    #[test]
    fn lists_that_are_paged_at_once_visit_each_key_about_twice() {
        let location = Location { segment: 0, offset: 0, size_bytes: 0 };
        let head = Head { modified: Revision::default(), created: 1, version: 1, location };
        let key = |number: i64| format!("{number:06}").into_bytes();
        let (keys, counts) = (Keys::bulk((0..20_000).map(|number| (key(number), head))), Counts::default());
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

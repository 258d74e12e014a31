//! The cached responses, and the recent writes that invalidate them.
//!
//! A write is only recorded. An entry is compared with the writes since its last use when it is read, which also
//! covers a write that completes while the entry's request is in flight.

use crate::metrics::METRICS;
use bytes::Bytes;
use lru::LruCache;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// How long an entry is served.
pub(super) const STALE_MAX: Duration = Duration::from_secs(1);
/// The number of entries, as in etcd.
const ENTRIES_MAX: usize = 2048;
/// The size of all entries, and of one.
const BYTES_MAX: usize = 64 << 20;
const ENTRY_BYTES_MAX: usize = BYTES_MAX / 4;
/// An entry that has not been used for this many writes is invalid.
const WRITES_MAX: usize = 4096;
/// A range with longer keys is recorded as all keys.
const KEYS_BYTES_MAX: usize = 2048;

/// A set of keys.
pub(super) enum Keys {
    All,
    /// From the first key to before the second, if there is one.
    Between(Box<[u8]>, Option<Box<[u8]>>),
}

impl Keys {
    /// The keys of a request. They are copied, because a slice would keep the whole request in memory.
    pub fn of(key: &[u8], range_end: &[u8]) -> Keys {
        match range_end {
            _ if key.len() + range_end.len() > KEYS_BYTES_MAX => Keys::All,
            [] => Keys::Between(key.into(), Some([key, &[0]].concat().into())),
            [0] => Keys::Between(key.into(), None),
            end => Keys::Between(key.into(), Some(end.into())),
        }
    }

    fn overlap(&self, other: &Keys) -> bool {
        let (Keys::Between(start, end), Keys::Between(other_start, other_end)) = (self, other) else { return true };
        end.as_ref().is_none_or(|end| other_start < end) && other_end.as_ref().is_none_or(|end| start < end)
    }
}

#[derive(Clone)]
pub(super) struct Entry {
    pub response: Bytes,
    pub requested_at: Instant,
    /// A later connection invalidates the entry, because its member may have been restored.
    pub connections_made: usize,
}

impl Entry {
    pub fn is_expired(&self) -> bool {
        self.requested_at.elapsed() >= STALE_MAX
    }
}

struct Stored {
    entry: Entry,
    keys: Keys,
    /// The number of writes that it has been compared with.
    writes: u64,
}

pub(super) struct Entries {
    /// By encoded request.
    stored: LruCache<Box<[u8]>, Stored>,
    bytes: usize,
    recent: VecDeque<Keys>,
    writes: u64,
    /// The highest revision of a write, and when it completed.
    latest: Option<(i64, Instant)>,
}

impl Default for Entries {
    fn default() -> Entries {
        Entries { stored: LruCache::unbounded(), bytes: 0, recent: VecDeque::new(), writes: 0, latest: None }
    }
}

impl Entries {
    /// The number of writes so far.
    pub fn writes(&self) -> u64 {
        self.writes
    }

    /// The highest revision of the recent writes, or 0. Older ones do not count, because a restore lowers the revision.
    pub fn written_revision(&self) -> i64 {
        self.latest.filter(|(_, at)| at.elapsed() < STALE_MAX).map_or(0, |(revision, _)| revision)
    }

    pub fn completed(&mut self, revision: i64) {
        if revision > self.written_revision() {
            self.latest = Some((revision, Instant::now()));
        }
    }

    pub fn written(&mut self, keys: Keys) {
        if self.recent.len() == WRITES_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(keys);
        self.writes += 1;
    }

    pub fn get(&mut self, request: &[u8]) -> Option<Entry> {
        let stored = self.stored.get_mut(request)?;
        let unseen = usize::try_from(self.writes - stored.writes).unwrap_or(usize::MAX);
        if unseen > self.recent.len() || self.recent.iter().rev().take(unseen).any(|keys| keys.overlap(&stored.keys)) {
            self.remove(request);
            return None;
        }
        stored.writes = self.writes;
        Some(stored.entry.clone())
    }

    /// `writes` is the result of [`Entries::writes`] before the request was sent.
    pub fn insert(&mut self, request: &[u8], keys: Keys, entry: Entry, writes: u64) {
        self.remove(request);
        let bytes = request.len() + entry.response.len();
        if bytes > ENTRY_BYTES_MAX {
            return;
        }
        // The response is a slice of a receive buffer.
        let entry = Entry { response: Bytes::copy_from_slice(&entry.response), ..entry };
        self.stored.put(request.into(), Stored { entry, keys, writes });
        self.bytes += bytes;
        while (self.stored.len() > ENTRIES_MAX || self.bytes > BYTES_MAX)
            && let Some((request, oldest)) = self.stored.pop_lru()
        {
            self.bytes -= request.len() + oldest.entry.response.len();
        }
        METRICS.cache_keys.set(self.stored.len() as i64);
    }

    pub fn remove_expired(&mut self) {
        let expired = self.stored.iter().filter(|(_, stored)| stored.entry.is_expired());
        let requests: Vec<_> = expired.map(|(request, _)| request.clone()).collect();
        requests.iter().for_each(|request| self.remove(request));
    }

    fn remove(&mut self, request: &[u8]) {
        if let Some(stored) = self.stored.pop(request) {
            self.bytes -= request.len() + stored.entry.response.len();
            METRICS.cache_keys.set(self.stored.len() as i64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(bytes: usize) -> Entry {
        Entry { response: vec![0; bytes].into(), requested_at: Instant::now(), connections_made: 0 }
    }

    #[test]
    fn only_an_overlapping_write_invalidates_an_entry() {
        let cases = [("a", "", true), ("b", "", false), ("d", "", true), ("a", "b", true), ("a", "\0", false)];
        for (key, end, stays) in cases.into_iter().chain([("c\u{7f}", "e", false), ("d", "\0", true)]) {
            let mut entries = Entries::default();
            // The write completes while the request is in flight.
            let writes = entries.writes();
            entries.written(Keys::of(key.as_bytes(), end.as_bytes()));
            entries.insert(b"request", Keys::of(b"b", b"d"), entry(1), writes);
            assert_eq!(entries.get(b"request").is_some(), stays, "{key:?} to {end:?}");
        }
    }

    #[test]
    fn a_forgotten_write_invalidates_every_older_entry() {
        let mut entries = Entries::default();
        entries.insert(b"request", Keys::of(b"a", b""), entry(1), 0);
        entries.written(Keys::of(b"a", b""));
        (0..WRITES_MAX).for_each(|_| entries.written(Keys::of(b"b", b"")));
        assert!(entries.get(b"request").is_none());
    }

    #[test]
    fn the_least_recently_used_entries_make_room() {
        let mut entries = Entries::default();
        for request in 0..5 {
            entries.insert(&[request], Keys::All, entry(ENTRY_BYTES_MAX - 1), 0);
            assert!(entries.get(&[0]).is_some());
        }
        assert!(entries.get(&[1]).is_none());
        assert_eq!(entries.bytes, BYTES_MAX);
        (0..=ENTRIES_MAX).for_each(|request| entries.insert(&request.to_be_bytes(), Keys::All, entry(1), 0));
        assert_eq!((entries.stored.len(), entries.bytes), (ENTRIES_MAX, ENTRIES_MAX * (size_of::<usize>() + 1)));
    }
}

//! Finds the watchers that match an event.

mod spans;

use super::{End, WatcherId};
use bytes::Bytes;
use spans::Spans;
use std::collections::{BTreeMap, BTreeSet};

/// An index of watchers: a map for single keys and an interval tree for ranges. Watchers that do not match add only
/// logarithmic time.
#[derive(Debug, Default)]
pub(super) struct Matching {
    singles: BTreeMap<Bytes, BTreeSet<WatcherId>>,
    spans: Spans,
}

impl Matching {
    pub fn insert(&mut self, id: WatcherId, key: &Bytes, end: &End) {
        let new = match end {
            End::Single => self.singles.entry(key.clone()).or_default().insert(id),
            _ => self.spans.insert(id, key, end),
        };
        assert!(new, "watcher {id:?} is indexed once");
    }

    pub fn remove(&mut self, id: WatcherId, key: &Bytes, end: &End) {
        let gone = match end {
            End::Single => self.remove_single(id, key),
            _ => self.spans.remove(id, key, end),
        };
        assert!(gone, "watcher {id:?} was indexed");
    }

    /// Whether the range of any watcher holds `key`.
    pub fn has(&self, key: &[u8]) -> bool {
        self.singles.contains_key(key) || self.spans.has(key)
    }

    /// Calls `found` for every watcher whose range holds `key`.
    pub fn find(&self, key: &[u8], mut found: impl FnMut(WatcherId)) {
        if let Some(ids) = self.singles.get(key) {
            ids.iter().copied().for_each(&mut found);
        }
        self.spans.find(key, found);
    }

    fn remove_single(&mut self, id: WatcherId, key: &Bytes) -> bool {
        let Some(ids) = self.singles.get_mut(key) else { return false };
        let gone = ids.remove(&id);
        if ids.is_empty() {
            self.singles.remove(key);
        }
        gone
    }
}

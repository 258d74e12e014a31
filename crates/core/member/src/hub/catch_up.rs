//! Reads history in slices for watchers that are behind, many in one pass. Does the same for the synced watchers after
//! Hub received a View without its events.

use super::long::Span;
use super::select::{Selected, Selector};
use super::{Delivered, End, Hub, Response, WatchId, Watcher, WatcherId};
use crate::{Fault, limits};
use disk::Disk;
use std::collections::BTreeMap;
use store::Revision;

/// In a revision with more events than this, each watcher's events are found by binary search.
const SCANNED_EVENTS_MAX: usize = 8;

impl<D: Disk> Hub<D> {
    /// Whether [`Hub::catch_up`] has something to do now.
    pub fn has_work(&self) -> bool {
        self.lags() || self.behind.iter().any(|(stream, _)| self.streams[stream].can_catch_up())
    }

    /// Advances all synced watchers, and some that are behind, by one slice of history. The slice is limited in
    /// revisions, bytes and watchers, so that live events are not delayed.
    ///
    /// # Errors
    /// If history cannot be read.
    pub fn catch_up(&mut self) -> Result<(), Fault> {
        self.catch_up_synced()?;
        self.catch_up_behind()
    }

    /// Sends the View's unsent revisions to the synced watchers.
    fn catch_up_synced(&mut self) -> Result<(), Fault> {
        if !self.lags() {
            return Ok(());
        }
        let current = self.view.revision();
        if self.sent_revision + 1 < self.view.compacted() {
            // Each watcher's cursor must be checked against the compacted revision.
            self.all_fall_behind();
        }
        if self.none_synced() {
            self.sent_revision = current;
            return Ok(());
        }
        let upto = current.min(self.sent_revision + self.settings.catch_up_revisions);
        let mut bytes = 0;
        for change in self.view.history(self.sent_revision + 1, upto) {
            let change = change?;
            self.notify_synced(&change)?;
            bytes += change.events.iter().map(|event| event.kv.len()).sum::<usize>();
            if bytes >= self.settings.catch_up_bytes {
                self.partial_slices += 1;
                return Ok(());
            }
        }
        self.partial_slices += u64::from(upto < current);
        self.sent_revision = upto;
        Ok(())
    }

    fn catch_up_behind(&mut self) -> Result<(), Fault> {
        let batch = self.next_batch();
        let compacted = self.view.compacted();
        let current = self.view.revision();
        let mut reading = Vec::with_capacity(batch.len());
        for id in batch {
            let cursor = self.watchers[&id].cursor;
            if cursor < compacted {
                self.end_compacted(id, compacted);
            } else if cursor > current {
                self.synced(id);
            } else {
                reading.push(id);
            }
        }
        let Some(from) = reading.iter().map(|id| self.watchers[id].cursor).min() else { return Ok(()) };
        let upto = current.min(from + self.settings.catch_up_revisions - 1);
        let (gathered, reached) = self.gather(&reading, from, upto)?;
        self.partial_slices += u64::from(reached < current);
        self.deliver_slice(&reading, gathered, reached, current);
        Ok(())
    }

    /// Selects watchers whose stream has capacity, starting after the previous batch.
    fn next_batch(&mut self) -> Vec<WatcherId> {
        let ready = |id: &&WatcherId| self.streams[&id.0].can_catch_up();
        let after =
            self.behind.range((std::ops::Bound::Excluded(self.round_robin), std::ops::Bound::Unbounded)).filter(ready);
        let before = self.behind.range(..=self.round_robin).filter(ready);
        let batch: Vec<WatcherId> = after.chain(before).take(limits::WATCH_CATCH_UP_BATCH).copied().collect();
        if let Some(&last) = batch.last() {
            self.round_robin = last;
        }
        batch
    }

    /// Reads the revisions `from..=upto`, or fewer if the byte limit is reached. Returns the events of each watcher and
    /// the last revision read. A revision that exceeds the limit, or is long for any watcher, is a slice of its own.
    fn gather(
        &self,
        reading: &[WatcherId],
        from: i64,
        upto: i64,
    ) -> Result<(BTreeMap<WatcherId, Selected>, i64), Fault> {
        let mut gathered: BTreeMap<WatcherId, Selected> = BTreeMap::new();
        let bytes_max = self.settings.catch_up_bytes.min(limits::WATCH_INLINE_BYTES_MAX);
        let mut bytes = 0;
        // The matches in the current revision.
        let mut found: Vec<(WatcherId, Delivered)> = Vec::new();
        let mut long: Vec<(WatcherId, Selected)> = Vec::new();
        let reading: Vec<(WatcherId, &Watcher)> = reading.iter().map(|&id| (id, &self.watchers[&id])).collect();
        let has_ranges = reading.iter().any(|(_, watcher)| watcher.end != End::Single);
        let mut keys: BTreeMap<&[u8], Vec<(WatcherId, &Watcher)>> = BTreeMap::new();
        if !has_ranges {
            for &(id, watcher) in &reading {
                keys.entry(&watcher.key).or_default().push((id, watcher));
            }
        }
        for change in self.view.history(from, upto) {
            let change = change?;
            let mut selector = Selector::new(&change, self.settings.inline_events);
            if change.events.len() > SCANNED_EVENTS_MAX {
                for &(id, watcher) in reading.iter().filter(|(_, watcher)| change.revision >= watcher.cursor) {
                    match selector.search(&self.view, watcher, self.settings.inline_bytes)? {
                        Selected::Inline(events) => found.extend(events.into_iter().map(|event| (id, event))),
                        selected => long.push((id, selected)),
                    }
                }
            } else {
                for (position, event) in change.events.iter().enumerate() {
                    let candidates = if has_ranges { Some(&reading) } else { keys.get(&event.key[..]) };
                    for &(id, watcher) in candidates.into_iter().flatten() {
                        if change.revision >= watcher.cursor && watcher.wants(event) {
                            found.push((id, selector.event(&self.view, watcher, position)?));
                        }
                    }
                }
            }
            let more: usize = found.iter().map(|(_, event)| event.size_bytes()).sum();
            if bytes > 0 && (bytes + more > bytes_max || !long.is_empty()) {
                return Ok((gathered, change.revision - 1));
            }
            bytes += more;
            for (id, event) in found.drain(..) {
                if let Selected::Inline(events) = gathered.entry(id).or_insert(Selected::Inline(Vec::new())) {
                    events.push(event);
                }
            }
            if bytes >= bytes_max || !long.is_empty() {
                gathered.extend(long);
                return Ok((gathered, change.revision));
            }
        }
        Ok((gathered, upto))
    }

    fn deliver_slice(
        &mut self,
        reading: &[WatcherId],
        mut gathered: BTreeMap<WatcherId, Selected>,
        reached: i64,
        current: i64,
    ) {
        for &id in reading {
            let cursor = self.watchers[&id].cursor;
            if cursor > reached {
                continue;
            }
            match gathered.remove(&id) {
                Some(Selected::Inline(events))
                    if events.iter().map(Delivered::size_bytes).sum::<usize>() > self.inline_bytes_max(id.0) =>
                {
                    let (first, last) = (Revision { main: cursor, sub: 0 }, Revision { main: reached, sub: u32::MAX });
                    let span = Span { first, last, events: events.len() };
                    self.deliver(id, cursor, reached, current, Selected::Long(span));
                }
                Some(selected) => self.deliver(id, cursor, reached, current, selected),
                None => self.watchers.get_mut(&id).expect("the watcher exists").cursor = reached + 1,
            }
            if reached == current {
                self.synced(id);
            }
        }
    }

    /// From now on this watcher gets events as they are published.
    fn synced(&mut self, id: WatcherId) {
        let watcher = &self.watchers[&id];
        assert!(self.behind.remove(&id), "watcher {id:?} was behind");
        self.matching.insert(id, &watcher.key, &watcher.end);
    }

    /// Cancels a watcher whose next revision is compacted. As in etcd, the response has the compacted revision, no
    /// reason, and header revision 0.
    fn end_compacted(&mut self, id: WatcherId, compacted: i64) {
        assert!(self.remove_watcher(id), "watcher {id:?} exists");
        let (stream, watch_id): (_, WatchId) = id;
        if let Some(state) = self.streams.get_mut(&stream) {
            state.ended.insert(watch_id);
        }
        let response = Response { watch_id, canceled: true, compact_revision: compacted, ..Response::default() };
        self.send(stream, response);
    }
}

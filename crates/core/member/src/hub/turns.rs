//! Decides whose watchers read history next. Streams take turns, however many watchers they have.

use super::{Hub, StreamId, Turn, WatchId, WatcherId, watchers_of};
use crate::limits;
use std::ops::Bound::{Excluded, Included};

impl Hub {
    /// Whether a stream has watchers that are behind.
    pub(super) fn is_behind(&self, stream: StreamId) -> bool {
        self.behind.range(watchers_of(stream)).next().is_some()
    }

    /// Whether a stream has watchers that are behind, and can take their events.
    pub(super) fn is_ready(&self, stream: StreamId) -> bool {
        self.is_behind(stream) && self.streams[&stream].can_catch_up()
    }

    /// Queues a stream for a turn, if it needs one.
    pub(super) fn enqueue(&mut self, stream: StreamId) {
        if self.is_behind(stream) && !std::mem::replace(&mut self.turn(stream).is_queued, true) {
            self.ready.push_back(stream);
        }
    }

    /// Takes streams from the queue until their watchers fill a batch. [`Hub::end_turns`] puts them back.
    pub(super) fn next_batch(&mut self) -> Vec<WatcherId> {
        let mut batch = Vec::new();
        while batch.len() < limits::WATCH_CATCH_UP_BATCH
            && let Some(stream) = self.ready.pop_front()
        {
            if self.is_ready(stream) {
                let last = (stream, self.turn(stream).last.unwrap_or(WatchId::MAX));
                let after = self.behind.range((Excluded(last), Included((stream, WatchId::MAX))));
                let before = self.behind.range((stream, WatchId::MIN)..=last);
                batch.extend(after.chain(before).take(limits::WATCH_CATCH_UP_BATCH - batch.len()));
            } else if let Some(state) = self.streams.get_mut(&stream) {
                state.turn.is_queued = false;
            }
        }
        batch
    }

    /// Queues the streams of a batch again. Those without a served watcher keep their place.
    pub(super) fn end_turns(&mut self, served: &[WatcherId], unserved: &[WatcherId]) {
        let Some(&(last_stream, last_watch)) = served.last() else { return };
        self.turn(last_stream).last = Some(last_watch);
        self.ready.extend(by_stream(served).map(|ids| ids[0].0));
        for ids in by_stream(unserved).rev().filter(|ids| ids[0].0 != last_stream) {
            self.ready.push_front(ids[0].0);
        }
    }

    /// Counts a missed turn for each stream whose `served` watchers are all still at their `cursors`. Returns the
    /// watchers of the one that has missed most, and resets its count.
    pub(super) fn take_starved<'a>(&mut self, served: &'a [WatcherId], mut cursors: &[i64]) -> &'a [WatcherId] {
        let (mut most, mut starved) = (0, &served[..0]);
        for ids in by_stream(served) {
            let is_at = |(id, &cursor)| self.behind.contains(id) && self.watchers[id].cursor == cursor;
            let has_missed = ids.iter().zip(cursors).all(is_at);
            cursors = &cursors[ids.len()..];
            let turn = self.turn(ids[0].0);
            turn.missed = if has_missed { turn.missed + 1 } else { 0 };
            if turn.missed > most {
                (most, starved) = (turn.missed, ids);
            }
        }
        if let Some(&(stream, _)) = starved.first() {
            self.turn(stream).missed = 0;
        }
        starved
    }

    fn turn(&mut self, stream: StreamId) -> &mut Turn {
        &mut self.streams.get_mut(&stream).expect("the stream is open").turn
    }
}

fn by_stream(batch: &[WatcherId]) -> impl DoubleEndedIterator<Item = &[WatcherId]> {
    batch.chunk_by(|one, other| one.0 == other.0)
}

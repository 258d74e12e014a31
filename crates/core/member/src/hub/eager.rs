//! Progress notifications for a client that is about to ask for one (docs/decisions/036-eager-progress.md).
//!
//! Kubernetes' API server reads the current revision, and waits until its watch has heard of it. It requests progress
//! at most every 100 ms. A request therefore makes its stream *eager* for a little longer than that:
//!
//! - An eager stream is notified after each linearizable read on its connection.
//! - Reads at other members are unknown here. A stream that asks as often as the API server can is therefore also
//!   notified at a fixed pace, as long as the revision advances.

use super::{Hub, Millis, Pacing, StreamId};
use crate::limits;

impl Hub {
    /// Like [`Hub::progress`], and makes the stream eager.
    pub fn eager_progress(&mut self, stream: StreamId) {
        let Some(state) = self.streams.get_mut(&stream) else { return };

        let previous = state.requested_at.replace(self.now);
        if previous.is_some_and(|previous| self.now <= previous + limits::WATCH_POLL_MS) {
            self.pacing.streams.insert(stream, self.now + limits::WATCH_PACED_MS);
        }

        self.progress(stream);
    }

    /// Call this after a linearizable read on the connection of the stream.
    pub fn notify_if_eager(&mut self, stream: StreamId) {
        let requested_at = self.streams.get(&stream).and_then(|state| state.requested_at);
        if requested_at.is_some_and(|at| self.now < at + limits::WATCH_EAGER_MS) {
            self.announce_revision(stream);
        }
    }

    /// When [`Hub::pace_progress`] has something to do, unless that needs another input.
    pub fn paced_progress_due(&self) -> Option<Millis> {
        let Pacing { streams, due, revision } = &self.pacing;
        (!streams.is_empty() && *revision < self.sent_revision).then_some(*due)
    }

    /// Notifies the streams that keep requesting progress, if that is due.
    pub fn pace_progress(&mut self) {
        if self.paced_progress_due().is_none_or(|due| self.now < due) {
            return;
        }

        let mut streams = std::mem::take(&mut self.pacing.streams);
        streams.retain(|_, until| self.now < *until);
        streams.keys().for_each(|stream| self.announce_revision(*stream));
        self.pacing = Pacing { streams, due: self.now + limits::WATCH_PACE_MS, revision: self.sent_revision };
    }

    /// Tells a stream of the sent revision, unless it has heard of that.
    ///
    /// Older Go clients of 3.5 resume at the revision of a notification instead of the next one. A revision is therefore
    /// never announced if a watcher has received an event of it, or starts after it.
    fn announce_revision(&mut self, stream: StreamId) {
        let state = &self.streams[&stream];
        if state.reached.max(state.progress) < self.sent_revision && state.has_capacity() {
            self.progress(stream);
        }
    }
}

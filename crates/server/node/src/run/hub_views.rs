//! The Views from which one watch stream reads its long responses.
//!
//! An old View keeps old keys and deleted files alive, and a client may stop reading for any time. The hub thread
//! therefore replaces each View with the latest one, as long as that contains the same events. After a compaction it
//! cannot, and the stream keeps its Views only while it is read.

use member::hub::Source;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

type View = store::View;

/// A stream that is not read for this long loses its Views if it needs compacted events.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Shared by the stream and the hub thread.
#[derive(Clone, Default)]
pub struct StreamViews(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// One for each long response that is not sent completely, in order.
    sources: VecDeque<Source>,
    /// When the client last read, or the first of the sources was added.
    last_read: Option<Instant>,
    /// The sources were dropped, so the stream cannot continue.
    has_expired: bool,
}

impl StreamViews {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Adds the source of the next long response.
    pub(super) fn push(&self, source: Source) {
        let mut state = self.lock();
        if state.sources.is_empty() {
            state.last_read = Some(Instant::now());
        }
        if !state.has_expired {
            state.sources.push_back(source);
        }
    }

    /// Records that the client has read something.
    pub(super) fn touch(&self) {
        self.lock().last_read = Some(Instant::now());
    }

    /// The View for the next piece of the oldest long response; `None` if it has expired.
    pub fn current(&self) -> Option<View> {
        self.touch();
        self.lock().sources.front().map(|source| source.view.clone())
    }

    /// Releases the View of the oldest long response.
    pub fn pop(&self) {
        // The last reference to a View is dropped outside the lock.
        let _source = self.lock().sources.pop_front();
    }

    /// Replaces or drops the Views that are older than `latest`. Returns whether any View is left.
    pub(super) fn advance(&self, latest: &View, now: Instant) -> bool {
        let mut state = self.lock();
        let mut is_compacted = false;
        for source in state.sources.iter_mut().filter(|source| source.view.applied() < latest.applied()) {
            if latest.compacted() < source.revision {
                source.view = latest.clone();
            } else {
                is_compacted = true;
            }
        }
        if is_compacted && state.last_read.is_some_and(|read| now >= read + STALL_TIMEOUT) {
            state.has_expired = true;
            state.sources.clear();
        }
        !state.sources.is_empty()
    }
}

//! The events of a response that is too long to hold in memory. They are read from a View, a piece at a time.
//!
//! Only a position is kept between pieces. A clone reads the same events and fragments again, so the driver can measure
//! a message before it sends it.

use super::event::{Delivered, EVENT_OVERHEAD_BYTES, begins_fragment};
use super::watch::Watcher;
use store::{Fault, Revision, View};

/// One read skips at most this many bytes of events that the watcher does not want.
const SKIPPED_BYTES_MAX: usize = 1 << 20;

/// A part of history that contains a watcher's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub first: Revision,
    /// Inclusive.
    pub last: Revision,
    /// The number of events that the watcher wants; at least one.
    pub events: usize,
}

/// The unread events of a long response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LongEvents {
    watcher: Watcher,
    /// `first` advances as the events are read.
    span: Span,
    fragment_bytes_max: usize,
    /// The bytes that were read of the current fragment.
    fragment_bytes: usize,
}

/// Why [`LongEvents::read`] returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The piece is full. The message continues, possibly without further events.
    Piece,
    /// The message is complete, and another fragment follows.
    Fragment,
    /// The last message is complete.
    End,
}

impl LongEvents {
    pub(super) fn new(watcher: Watcher, span: Span, fragment_bytes_max: usize) -> LongEvents {
        LongEvents { watcher, span, fragment_bytes_max, fragment_bytes: 0 }
    }

    /// No unread event precedes this main revision.
    pub(super) fn revision(&self) -> i64 {
        self.span.first.main
    }

    /// No event follows this main revision.
    pub(super) fn last_revision(&self) -> i64 {
        self.span.last.main
    }

    /// Passes the next events to `each`. They exceed `bytes` by at most one event, and there may be none. `view` is that
    /// of the response's [`Source`](super::Source), or an equivalent one.
    ///
    /// # Errors
    /// If history cannot be read.
    pub fn read(&mut self, view: &View, bytes: usize, mut each: impl FnMut(Delivered)) -> Result<Stop, Fault> {
        let (mut passed, mut skipped) = (0, 0);
        for found in view.events_from(self.span.first) {
            let (main, event) = found?;
            let at = Revision { main, sub: event.sub };
            if at > self.span.last {
                break;
            }
            if self.watcher.wants(&event) {
                let previous = if self.watcher.previous { view.kv_before(main, &event)? } else { None };
                let event = Delivered::new(&event, previous);
                let more = event.size_bytes();
                if begins_fragment(self.fragment_bytes, more, self.fragment_bytes_max) {
                    self.fragment_bytes = 0;
                    return Ok(Stop::Fragment);
                }
                self.fragment_bytes += more;
                passed += more;
                each(event);
            } else {
                skipped += event.kv.len() + EVENT_OVERHEAD_BYTES;
            }
            self.span.first = Revision { main, sub: at.sub + 1 };
            if at == self.span.last {
                break;
            }
            if passed >= bytes || skipped >= SKIPPED_BYTES_MAX {
                return Ok(Stop::Piece);
            }
        }
        Ok(Stop::End)
    }
}

//! Watch responses, before the edge adds their header.

use super::event::{Delivered, begins_fragment};
use super::long::LongEvents;
use std::ops::RangeInclusive;

/// One message to a watch stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The watch; −1 for a response that concerns the whole stream.
    pub watch_id: i64,
    /// The header revision. It is 0 only when a compaction cancels the watch.
    pub revision: i64,
    /// The response to a create request.
    pub created: bool,
    /// The watch was cancelled.
    pub canceled: bool,
    /// The compacted revision if a compaction cancelled the watch, otherwise 0.
    pub compact_revision: i64,
    /// Why the watch was refused or cancelled; empty for a compaction, as in etcd.
    pub cancel_reason: String,
    /// More of the same batch follows.
    pub fragment: bool,
    /// The events, in order.
    pub events: Vec<Delivered>,
    /// Replaces `events` if they are too long to hold in memory. The driver splits them into fragments.
    pub long: Option<Box<LongEvents>>,
}

impl Response {
    /// The size of the events in memory, as charged to the stream's credit.
    pub fn size_bytes(&self) -> usize {
        self.events.iter().map(Delivered::size_bytes).sum()
    }

    /// The main revisions from the first event to the last, if there are events.
    pub fn revisions(&self) -> Option<RangeInclusive<i64>> {
        match &self.long {
            Some(long) => Some(long.revision()..=long.last_revision()),
            None => Some(self.events.first()?.revision()?..=self.events.last()?.revision()?),
        }
    }

    /// Splits this response with `events` into parts of less than `limit` bytes. A part with a single event may be
    /// larger.
    pub(super) fn split(self, events: Vec<Delivered>, limit: usize) -> Vec<Response> {
        let mut parts = vec![Response { events: Vec::new(), ..self.clone() }];
        let mut size = 0;
        for event in events {
            let more = event.size_bytes();
            let open = parts.last_mut().expect("there is always a part");
            if begins_fragment(size, more, limit) {
                open.fragment = true;
                parts.push(Response { events: Vec::new(), ..self.clone() });
                size = 0;
            }
            size += more;
            parts.last_mut().expect("there is always a part").events.push(event);
        }
        parts
    }
}

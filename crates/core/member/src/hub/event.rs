//! An event as a watcher receives it.

use bytes::Bytes;
use store::reply::key_value::KeyValueRef;

/// One event, with its key-values as encoded `mvccpb.KeyValue`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivered {
    /// What happened.
    pub kind: EventKind,
    /// The key-value after the event; for a deletion only key and revision.
    pub kv: Bytes,
    /// The previous key-value, if it was requested, exists and is not compacted.
    pub previous: Option<Bytes>,
}

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// It was written.
    Put,
    /// It was deleted.
    Delete,
}

/// The encoded size of an event without its key-values, rounded up.
pub(super) const EVENT_OVERHEAD_BYTES: usize = 16;

impl Delivered {
    pub(super) fn new(event: &store::Event, previous: Option<Bytes>) -> Delivered {
        let kind = match event.kind {
            store::EventKind::Put => EventKind::Put,
            store::EventKind::Delete => EventKind::Delete,
        };
        Delivered { kind, kv: event.kv.clone(), previous }
    }

    pub(super) fn revision(&self) -> Option<i64> {
        KeyValueRef::decode(&self.kv).ok().map(|kv| kv.mod_revision)
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.kv.len() + self.previous.as_ref().map_or(0, Bytes::len) + EVENT_OVERHEAD_BYTES
    }
}

/// Whether an event of `more` bytes must begin a new fragment, if the current one has `size`. A fragment has less than
/// `limit` bytes, or a single event.
pub(super) fn begins_fragment(size: usize, more: usize, limit: usize) -> bool {
    size > 0 && size + more >= limit
}

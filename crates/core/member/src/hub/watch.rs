//! The id, the key range and the state of a watch.

use bytes::Bytes;

/// The memory of a watcher without its user and keys, rounded up.
const WATCHER_BYTES: usize = 512;

/// Monotonic time in milliseconds.
pub type Millis = u64;
/// A watch stream of this member.
pub type StreamId = u64;
/// A watch on its stream.
pub type WatchId = i64;
/// Identifies a watcher within the member.
pub(super) type WatcherId = (StreamId, WatchId);

/// One watch: its request and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Watcher {
    /// The user who created the watch; empty for nobody.
    pub user: Box<str>,
    pub key: Bytes,
    pub end: End,
    /// The next revision that this watcher must receive.
    pub cursor: i64,
    /// Its client would open it again at this revision or a later one. The cursor also passes revisions without events,
    /// of which the client knows nothing.
    pub resumes_at: i64,
    /// Until its cursor reaches this revision, it reads all of history, because its keys change too often to skip much.
    pub scans_until: i64,
    pub previous: bool,
    pub fragment: bool,
    pub no_put: bool,
    pub no_delete: bool,
    /// When the next progress notification is due, if the watcher requested them.
    pub progress_due: Option<Millis>,
    pub sent_since_progress: bool,
}

impl Watcher {
    /// The approximate memory of this watcher and its index entries.
    pub fn size_bytes(&self) -> usize {
        WATCHER_BYTES + self.user.len() + self.key.len() + self.end.range_end().len()
    }

    pub fn wants(&self, event: &store::Event) -> bool {
        let filtered = match event.kind {
            store::EventKind::Put => self.no_put,
            store::EventKind::Delete => self.no_delete,
        };
        !filtered && self.end.covers(&self.key, &event.key)
    }
}

/// The end of a watched range. Later ends compare greater.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    /// One key.
    Single,
    /// Up to this key, exclusive.
    Before(Bytes),
    /// No end.
    Open,
}

impl End {
    /// The `range_end` of a request for such a range.
    pub fn range_end(&self) -> &[u8] {
        match self {
            End::Single => b"",
            End::Before(end) => end,
            End::Open => b"\0",
        }
    }

    pub fn covers(&self, from: &[u8], key: &[u8]) -> bool {
        match self {
            End::Single => key == from,
            _ => key >= from && self.is_beyond(key),
        }
    }

    /// Whether `key` is in a range with this end, given that the range starts at or before it.
    pub fn is_beyond(&self, key: &[u8]) -> bool {
        match self {
            End::Single => false,
            End::Before(end) => key < &end[..],
            End::Open => true,
        }
    }
}

//! The id and the key range of a watch.

use bytes::Bytes;

/// A watch stream of this member.
pub type StreamId = u64;
/// A watch on its stream.
pub type WatchId = i64;
/// Identifies a watcher within the member.
pub(super) type WatcherId = (StreamId, WatchId);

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

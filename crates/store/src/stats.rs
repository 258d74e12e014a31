//! The statistics of a store, for metrics and tests.

/// Plain counters since the store was opened, and sizes now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Puts, alone and in txns.
    pub puts: u64,
    /// Bytes of their keys and values.
    pub put_bytes: u64,
    /// Delete ranges, alone and in txns, and keys that went with their lease.
    pub deletes: u64,
    /// Ranges that went through the log, alone and in txns, if they were executed; and compares.
    pub ranges: u64,
    /// Txns that went through the log, without nested ones.
    pub txns: u64,
    /// Compactions.
    pub compactions: u64,
    /// Changes of keys that compactions have dropped, as far as that is found out.
    pub dropped: u64,
    /// Changes of keys (events).
    pub changes: u64,
    /// Entries that were refused.
    pub refusals: u64,
    /// Frames written.
    pub frames: u64,
    /// Bytes of their bodies.
    pub frame_bytes: u64,
    /// Segments that a sweep has rewritten.
    pub segments_swept: u64,
    /// Sweeps that were given up because the disk had no room.
    pub sweeps_given_up: u64,
    /// Bytes that sweeps have given back.
    pub swept_bytes: u64,
    /// Keys, deleted ones that compaction has not passed included.
    pub keys: u64,
    /// Keys that exist.
    pub live_keys: u64,
    /// Leases.
    pub leases: u64,
    /// Segments of the revision log.
    pub segments: u64,
    /// Bytes of the revision log.
    pub size_bytes: u64,
    /// Bytes of it that somebody can still read.
    pub size_in_use_bytes: u64,
    /// About how much memory the tree of keys takes.
    pub keys_memory_bytes: u64,
}

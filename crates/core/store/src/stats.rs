//! The statistics of a store, for metrics and tests.

/// Counters since the store was opened, and current sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Puts, alone and in txns.
    pub puts: u64,
    /// Bytes of their keys and values.
    pub put_bytes: u64,
    /// Delete ranges, alone and in txns, and keys deleted with their lease.
    pub deletes: u64,
    /// Executed ranges that went through the log, alone or in txns. Compares count as ranges too.
    pub ranges: u64,
    /// Txns that went through the log, without nested ones.
    pub txns: u64,
    /// Compactions.
    pub compactions: u64,
    /// Key changes dropped by compactions and counted so far.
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
    /// Sweeps aborted for lack of disk space.
    pub sweeps_aborted: u64,
    /// Bytes freed by sweeps.
    pub swept_bytes: u64,
    /// Keys, including tombstones that are not compacted yet.
    pub keys: u64,
    /// Keys that exist.
    pub live_keys: u64,
    /// Leases.
    pub leases: u64,
    /// Segments of the revision log.
    pub segments: u64,
    /// Bytes of the revision log.
    pub size_bytes: u64,
    /// Live bytes of the revision log.
    pub size_in_use_bytes: u64,
    /// Bytes of the segments that were read to open the store.
    pub replayed_bytes: u64,
    /// Whether opening the store removed an index file that was damaged or did not match the segments.
    pub is_index_discarded: bool,
    /// Bytes of a torn tail that were truncated when the store was opened.
    pub torn_bytes: u64,
    /// The estimated memory use of the key tree.
    pub keys_memory_bytes: u64,
}

//! The fault settings of a simulated disk, and the counts of injected faults.

/// The faults to inject. Probabilities are between 0 (never, the default) and 1 (always), per call.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SimFaults {
    /// A read fails.
    pub read_error: f64,
    /// A write fails after writing some of its sectors.
    pub write_error: f64,
    /// A sync fails. Its data may never become durable unless it is written again.
    pub sync_error: f64,
    /// A write flips one bit of its data.
    pub bit_flip: f64,
    /// A write lands a few sectors away and leaves its intended range unchanged.
    pub misdirected_write: f64,
    /// A read returns data from a few sectors away.
    pub misdirected_read: f64,
    /// A read returns the previous contents of one sector. Affects only sectors written while this fault was enabled.
    pub stale_read: f64,
    /// The total size of all files. Writes beyond it fail with `StorageFull`. With no space left, file creation
    /// sometimes fails too.
    pub capacity_bytes: Option<u64>,
    /// The maximum number of files. Creating more fails with `StorageFull`.
    pub files_max: Option<u64>,
    /// Report `QuotaExceeded` instead of `StorageFull`.
    pub over_quota: bool,
    /// Power is lost during the operation with this number ([`crate::SimDisk::operations`] counts them from 1).
    pub power_loss_at: Option<u64>,
}

/// Counts of reads, writes and injected faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SimStats {
    /// Reads that succeeded.
    pub reads: u64,
    /// The bytes that they returned.
    pub read_bytes: u64,
    /// Announcements of reads. The simulated disk has no cache.
    pub prefetches: u64,
    /// The bytes that they covered.
    pub prefetched_bytes: u64,
    /// Reads that failed.
    pub read_errors: u64,
    /// Writes that failed.
    pub write_errors: u64,
    /// Syncs that failed.
    pub sync_errors: u64,
    /// Writes and creations that failed for lack of space.
    pub no_space: u64,
    /// Bytes written, whether they became durable or not.
    pub written_bytes: u64,
    /// Bits flipped.
    pub bit_flips: u64,
    /// Writes that landed elsewhere.
    pub misdirected_writes: u64,
    /// Reads that returned data from another offset.
    pub misdirected_reads: u64,
    /// Reads that returned a sector's previous contents.
    pub stale_reads: u64,
    /// Power losses.
    pub power_losses: u64,
    /// Sectors with unsynced bytes that a power loss kept.
    pub sectors_kept: u64,
    /// Sectors with unsynced bytes that a power loss discarded.
    pub sectors_lost: u64,
    /// Creations, renames and removals that a power loss kept.
    pub names_kept: u64,
    /// Creations, renames and removals that a power loss reverted.
    pub names_lost: u64,
}

//! Disk faults. Several can be active at once. Each counts as effective once it has affected an operation.

use crate::ledger::TroubleId;
use disk::{SimFaults, SimStats};

/// One failure mode of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    /// Power is lost during the operation with this number.
    Dies(u64),
    /// Writes and syncs fail.
    FailsToWrite,
    /// Reads fail.
    FailsToRead,
    /// The disk is full.
    Full,
    /// Bits flip in written data.
    Flips,
    /// Writes go to wrong offsets.
    Misplaces,
    /// Reads return stale sectors.
    ReadsStale,
    /// Reads return data from wrong offsets.
    ReadsElsewhere,
}

/// The active failure modes of a disk, each with its fault and its number of occurrences at the last check.
#[derive(Debug, Default)]
pub(super) struct Harms(pub Vec<(Harm, TroubleId, u64)>);

impl Harm {
    pub fn is_like(self, other: Harm) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }

    /// Returns how often this failure has occurred on a disk.
    pub fn done(self, stats: &SimStats) -> u64 {
        match self {
            // A power loss is recorded when the process exits.
            Harm::Dies(_) => 0,
            Harm::FailsToWrite => stats.write_errors + stats.sync_errors,
            Harm::FailsToRead => stats.read_errors,
            Harm::Full => stats.no_space,
            Harm::Flips => stats.bit_flips,
            Harm::Misplaces => stats.misdirected_writes,
            Harm::ReadsStale => stats.stale_reads,
            Harm::ReadsElsewhere => stats.misdirected_reads,
        }
    }

    pub fn add_to(self, faults: &mut SimFaults) {
        match self {
            Harm::Dies(at) => faults.dies_at = Some(at),
            Harm::FailsToWrite => (faults.sync_error, faults.write_error) = (0.5, 0.1),
            Harm::FailsToRead => faults.read_error = 0.2,
            Harm::Full => faults.capacity_bytes = Some(0),
            Harm::Flips => faults.bit_flip = 0.05,
            Harm::Misplaces => faults.misdirected_write = 0.05,
            Harm::ReadsStale => faults.stale_read = 1.0,
            Harm::ReadsElsewhere => faults.misdirected_read = 1.0,
        }
    }
}

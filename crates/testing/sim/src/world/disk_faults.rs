//! Disk faults. Several can be active at once. Each counts as effective once it has affected an operation.

use crate::ledger::FaultId;
use disk::{SimFaults, SimStats};

/// One failure mode of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskFault {
    /// Power is lost during the operation with this number.
    PowerLoss(u64),
    /// Writes and syncs fail.
    FailsToWrite,
    /// Reads fail.
    FailsToRead,
    /// The disk is full.
    Full,
    /// Bits flip in written data.
    BitFlips,
    /// Writes go to wrong offsets.
    MisdirectedWrites,
    /// Reads return stale sectors.
    StaleReads,
    /// Reads return data from wrong offsets.
    MisdirectedReads,
}

/// The active failure modes of a disk, each with its fault and its number of occurrences at the last check.
#[derive(Debug, Default)]
pub(super) struct DiskFaults(pub Vec<(DiskFault, FaultId, u64)>);

impl DiskFault {
    pub fn is_same_kind(self, other: DiskFault) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }

    /// Returns how often this failure has occurred on a disk.
    pub fn done(self, stats: &SimStats) -> u64 {
        match self {
            // A power loss is recorded when the process exits.
            DiskFault::PowerLoss(_) => 0,
            DiskFault::FailsToWrite => stats.write_errors + stats.sync_errors,
            DiskFault::FailsToRead => stats.read_errors,
            DiskFault::Full => stats.no_space,
            DiskFault::BitFlips => stats.bit_flips,
            DiskFault::MisdirectedWrites => stats.misdirected_writes,
            DiskFault::StaleReads => stats.stale_reads,
            DiskFault::MisdirectedReads => stats.misdirected_reads,
        }
    }

    pub fn add_to(self, faults: &mut SimFaults) {
        match self {
            DiskFault::PowerLoss(at) => faults.power_loss_at = Some(at),
            DiskFault::FailsToWrite => (faults.sync_error, faults.write_error) = (0.5, 0.1),
            DiskFault::FailsToRead => faults.read_error = 0.2,
            DiskFault::Full => faults.capacity_bytes = Some(0),
            DiskFault::BitFlips => faults.bit_flip = 0.05,
            DiskFault::MisdirectedWrites => faults.misdirected_write = 0.05,
            DiskFault::StaleReads => faults.stale_read = 1.0,
            DiskFault::MisdirectedReads => faults.misdirected_read = 1.0,
        }
    }
}

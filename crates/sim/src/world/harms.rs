//! What a disk does wrong: several things at once, each of them the doing of a fault, which counts when the disk has done it.

use crate::ledger::TroubleId;
use disk::{SimFaults, SimStats};

/// One thing that a disk does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    /// Power is lost during the operation with this number.
    Dies(u64),
    /// Writes and syncs fail.
    FailsToWrite,
    /// Reads fail.
    FailsToRead,
    /// There is no room.
    Full,
    /// Bits turn in what is written.
    Flips,
    /// Writes land elsewhere.
    Misplaces,
    /// Sectors are read as they once were.
    ReadsStale,
    /// Reads bring what lies elsewhere.
    ReadsElsewhere,
}

/// What a disk does wrong now: each harm once, whose doing it is, and how often it had been done when that was last looked at.
#[derive(Debug, Default)]
pub(super) struct Harms(pub Vec<(Harm, TroubleId, u64)>);

impl Harm {
    pub fn is_like(self, other: Harm) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }

    /// How often a disk has done this.
    pub fn done(self, stats: &SimStats) -> u64 {
        match self {
            // Whose disk that was is known when the process ends.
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

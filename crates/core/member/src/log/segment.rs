//! The segment files of the write-ahead log.

use crate::ids::Index;

/// A file of the log and the highest entry it may hold.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub sequence: u64,
    pub last_index: Index,
}

/// `wal/0000000000000003.wal`
pub(super) fn path_of(dir: &str, sequence: u64) -> String {
    format!("{dir}/{sequence:016x}.wal")
}

/// The end of the name of a segment that only other members need.
pub(super) const RETAINED_SUFFIX: &str = ".retained";

/// `wal/0000000000000003.retained`
pub(super) fn retained_path_of(dir: &str, sequence: u64) -> String {
    format!("{dir}/{sequence:016x}{RETAINED_SUFFIX}")
}

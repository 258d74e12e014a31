//! The settings of `bench compare`.

use std::path::PathBuf;
use std::time::Duration;

/// What to compare, and how long.
pub struct Plan {
    pub ours: PathBuf,
    pub etcd: PathBuf,
    pub members: usize,
    pub rounds: usize,
    /// What is measured of each load.
    pub measured: Duration,
    pub keys: usize,
    pub value_bytes: usize,
    /// Puts before memory is measured.
    pub fill: u64,
    /// MiB of values in the member whose snapshots are measured.
    pub backup_mib: usize,
    /// Names of loads; none means all.
    pub only: Vec<String>,
    /// Flags for every member of both.
    pub extra: Vec<String>,
    /// Where clusters get their directories.
    pub directory: PathBuf,
    pub json: Option<PathBuf>,
}

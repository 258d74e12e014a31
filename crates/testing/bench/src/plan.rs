//! The settings of `bench compare`.

use std::path::PathBuf;
use std::time::Duration;

/// What to compare, and for how long.
pub struct Plan {
    pub ours: PathBuf,
    pub etcd: PathBuf,
    /// A version of etcd that has API version 2. Without it, that load is skipped.
    pub etcd_v2: Option<PathBuf>,
    pub members: usize,
    pub rounds: usize,
    /// How long each load is measured.
    pub measured: Duration,
    pub keys: usize,
    pub value_bytes: usize,
    /// Puts before memory is measured.
    pub fill: u64,
    /// MiB of values in the member whose snapshots are measured.
    pub backup_mib: usize,
    /// The names of the loads to run. Empty means all.
    pub only: Vec<String>,
    /// Extra flags for every member of both programs.
    pub extra: Vec<String>,
    /// The parent of the clusters' directories.
    pub directory: PathBuf,
    pub json: Option<PathBuf>,
}

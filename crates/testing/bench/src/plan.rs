//! The settings of `bench compare`.

use std::path::PathBuf;
use std::time::Duration;

use crate::figure::{PROXY, SIZE, Side};

/// The largest quota that etcd recommends.
const QUOTA_BYTES_MIN: usize = 8 << 30;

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
    /// GiB of values in the load `size`.
    pub size_gib: usize,
    /// Multiplies the keys, versions or revisions on which the cost of a workload or a restart can depend.
    pub scale: usize,
    /// Whether etcd is skipped.
    pub is_ours_only: bool,
    /// The names of the loads to run. Empty means all but `size`.
    pub only: Vec<String>,
    /// Extra flags for every member of both programs.
    pub extra: Vec<String>,
    /// The parent of the clusters' directories.
    pub directory: PathBuf,
    pub json: Option<PathBuf>,
    pub chart: Option<PathBuf>,
    /// Whether the tables of the manual are written. They lack the proxy and the floods, so those are skipped.
    pub writes_pages: bool,
}

impl Plan {
    /// Whether the load with this name runs.
    pub fn wants(&self, name: &str) -> bool {
        let is_skipped = name == SIZE || (self.writes_pages && (name == PROXY || name.starts_with("flood")));
        (self.only.is_empty() && !is_skipped) || self.only.iter().any(|wanted| wanted == name)
    }

    /// The programs that are measured, in the order of this round.
    pub fn sides(&self, round: usize) -> impl Iterator<Item = Side> {
        Side::in_round(round).into_iter().filter(|side| *side == Side::Ours || !self.is_ours_only)
    }

    /// The extra flags of a member that stores this many bytes of values.
    pub fn flags_for(&self, value_bytes: usize) -> Vec<String> {
        [quota_flag(value_bytes)].into_iter().chain(self.extra.iter().cloned()).collect()
    }
}

/// A quota that suffices for this many bytes of values. etcd's pages can be half empty.
pub fn quota_flag(value_bytes: usize) -> String {
    format!("--quota-backend-bytes={}", QUOTA_BYTES_MIN.max(3 * value_bytes))
}

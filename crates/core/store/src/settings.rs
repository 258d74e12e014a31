//! The configuration of a store.

use crate::ids::MemberId;

/// Settings that are fixed while a store is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// This member.
    pub member_id: MemberId,
    /// Its cluster.
    pub cluster_id: u64,
    /// Above this size, commands that add data get the response NoSpace. `None` for no limit.
    pub quota_bytes: Option<u64>,
    /// The size at which the revision log starts a new segment.
    pub segment_bytes: u64,
    /// The size at which the revision log starts a new frame (at most 256 MiB).
    pub frame_bytes: usize,
    /// The size of the revision log's tail that is kept in memory.
    pub resident_bytes: usize,
    /// The free disk space that sweeps leave for client writes.
    pub sweep_reserve_bytes: u64,
    /// Whether opening uses the index file. Without it, all records are read and verified.
    pub reads_index: bool,
    /// The minimum TTL of a lease (etcd: one and a half election timeouts, rounded up).
    pub lease_seconds_min: i64,
    /// `--max-learners`.
    pub learners_max: usize,
    /// Whether to report the hash chain after every entry ([`Applied::links`](crate::Applied::links)), for checkers.
    pub reports_links: bool,
}

impl Default for Settings {
    /// etcd's defaults, without a quota.
    fn default() -> Settings {
        Settings {
            member_id: 0,
            cluster_id: 0,
            quota_bytes: None,
            segment_bytes: 64 << 20,
            frame_bytes: 16 << 20,
            resident_bytes: 64 << 20,
            sweep_reserve_bytes: 32 << 20,
            reads_index: false,
            lease_seconds_min: 2,
            learners_max: 1,
            reports_links: false,
        }
    }
}

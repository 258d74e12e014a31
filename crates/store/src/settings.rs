//! The configuration of a store.

use crate::ids::MemberId;

/// What does not change while a store is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// This member.
    pub member_id: MemberId,
    /// Its cluster.
    pub cluster_id: u64,
    /// More bytes than this and growing commands are answered with NoSpace; `None` for no bound.
    pub quota_bytes: Option<u64>,
    /// A segment of the revision log that has become so long gets a successor.
    pub segment_bytes: u64,
    /// A frame of the revision log that has become so long is followed by another one (at most 256 MiB).
    pub frame_bytes: usize,
    /// How much of the newest of the revision log stays in memory.
    pub resident_bytes: usize,
    /// A sweep does not take the last of the disk's room, so much that clients can go on writing.
    pub sweep_leaves_bytes: u64,
    /// Leases are granted for no less than this (etcd: one and a half election timeouts, rounded up).
    pub lease_seconds_min: i64,
    /// `--max-learners`.
    pub learners_max: usize,
    /// Tell the hash chain after every entry ([`Applied::links`]); for checkers.
    pub tells_links: bool,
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
            sweep_leaves_bytes: 32 << 20,
            lease_seconds_min: 2,
            learners_max: 1,
            tells_links: false,
        }
    }
}

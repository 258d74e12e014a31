//! The configuration of a store.

use std::time::Duration;

use crate::accepted_members::AcceptedMembers;
use crate::ids::{Index, MemberId};
use crate::roster::Roster;

/// Settings that are fixed while a store is open. None of them changes the effect of an entry that this build proposes.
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
    /// The minimum TTL in a grant that etcd or an older build has proposed.
    pub lease_seconds_min: i64,
    /// `--max-learners`. It decides about an addition only if neither the entry nor `accepted_members` does.
    pub learners_max: usize,
    /// What is known about the entries to come. [`Store::foresee`](crate::Store::foresee) adds to it.
    pub accepted_members: AcceptedMembers,
    /// Whether to report the hash chain after every entry ([`Applied::links`](crate::Applied::links)), for checkers.
    pub reports_links: bool,
}

impl Settings {
    /// The minimum TTL of a lease, in seconds. As in etcd, it is one and a half election timeouts, rounded up.
    pub fn lease_seconds_min_for(election_timeout: Duration) -> i64 {
        (election_timeout.as_millis() as u64 * 3 / 2).div_ceil(1_000).cast_signed()
    }

    /// The limit for the addition of `id` at `index`, if that entry carries none. `roster` is the one before it.
    pub fn learners_max_at(&self, roster: &Roster, index: Index, id: MemberId) -> usize {
        self.accepted_members.learners_max(roster, index, id).unwrap_or(self.learners_max)
    }
}

impl Default for Settings {
    /// etcd's defaults, without a quota.
    fn default() -> Settings {
        Settings {
            member_id: MemberId::NONE,
            cluster_id: 0,
            quota_bytes: None,
            segment_bytes: 64 << 20,
            frame_bytes: 16 << 20,
            resident_bytes: 64 << 20,
            sweep_reserve_bytes: 32 << 20,
            reads_index: false,
            lease_seconds_min: 2,
            learners_max: 1,
            accepted_members: AcceptedMembers::default(),
            reports_links: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_lasts_one_and_a_half_election_timeouts_rounded_up() {
        let seconds = [100, 1_000, 2_000, 2_001].map(Duration::from_millis).map(Settings::lease_seconds_min_for);
        assert_eq!(seconds, [1, 2, 3, 4]);
    }
}

//! Derives the parameters of raft, Core and Store from the flags.

use crate::config::Config;
use member::log::Identity;
use std::time::Duration;

/// Bytes of the newest records that Store keeps in memory.
const RESIDENT_BYTES: usize = 8 << 20;
/// The size of a segment of the revision log.
const STORE_SEGMENT_BYTES: u64 = 64 << 20;
/// The limit on unacknowledged entry bytes sent to one member.
const IN_FLIGHT_BYTES_MAX: usize = 32 << 20;
/// The limit on uncommitted entry bytes that a leader accepts.
const UNCOMMITTED_BYTES_MAX: usize = 256 << 20;

/// The configuration of Core and raft. One tick is one heartbeat interval.
pub fn core_config(config: &Config, identity: Identity, request_timeout: Duration, seed: u64) -> member::core::Config {
    let tick_ms = (config.heartbeat_interval.as_millis() as u32).max(1);
    let election_ticks = config.election_ticks() as u32;
    let mut raft = raft::Config::new(identity.member_id, seed);
    raft.election_ticks = election_ticks;
    raft.heartbeat_ticks = 1;
    raft.pre_vote = config.pre_vote;
    raft.check_quorum = true;
    raft.lazy_commits = true;
    // This is below the capacity of a peer's send queue, so entries for a lagging member are not dropped and resent
    // repeatedly.
    raft.inflight_bytes_max = IN_FLIGHT_BYTES_MAX;
    raft.uncommitted_bytes_max = UNCOMMITTED_BYTES_MAX;
    member::core::Config {
        raft,
        catch_up_entries: config.snapshot_catchup_entries,
        read_retry_ticks: (500 / tick_ms).max(1),
        hold_ticks: (request_timeout.as_millis() as u32).div_ceil(tick_ms),
        bounds: member::core::Bounds::default(),
        checks_changes: config.strict_reconfig_check,
        backlog_bytes_max: member::limits::APPLY_BACKLOG_BYTES_MAX,
        birth: crate::clock::seed(),
    }
}

/// The settings of Store.
pub fn store_settings(config: &Config, identity: Identity) -> store::Settings {
    store::Settings {
        member_id: identity.member_id,
        cluster_id: identity.cluster_id,
        quota_bytes: config.quota_bytes,
        lease_seconds_min: (config.election_timeout.as_millis() as u64 * 3 / 2).div_ceil(1_000) as i64,
        segment_bytes: STORE_SEGMENT_BYTES,
        resident_bytes: RESIDENT_BYTES,
        learners_max: config.max_learners,
        ..store::Settings::default()
    }
}

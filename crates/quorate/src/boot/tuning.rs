//! Derives the parameters of raft, Core, Store and the memory from the flags.

use config::Config;
use fair::memory::{ENTRIES, Size};
use member::log::Identity;
use std::time::Duration;

/// Bytes of the newest records that Store keeps in memory.
const RESIDENT_BYTES: usize = 8 << 20;
/// The size of a segment of the revision log.
pub const STORE_SEGMENT_BYTES: u64 = 64 << 20;

/// Sizes the shares of memory. They belong to the process, so its first member decides.
pub fn divide_memory(config: &Config) {
    let limit_bytes = config.memory_limit_bytes.or_else(os::memory_limit);
    let applied = Size { limit_bytes, request_bytes: config.max_request_bytes }.apply();
    if applied.limit_bytes != limit_bytes {
        tracing::warn!("the memory limit is ignored, because an earlier member of this process has sized the buffers");
    } else if let Some(bytes) = limit_bytes {
        tracing::info!("memory-limit-bytes" = bytes, "sized the buffers for a memory limit");
    }
}

/// The most client connections that the memory allows, if `open` are open.
pub fn connections_max(open: usize) -> usize {
    Size::current().connections_max(open, || os::usage().anonymous_bytes.map_or(u64::MAX, |bytes| bytes as u64))
}

/// The configuration of Core and raft. One tick is one heartbeat interval.
pub fn core_config(config: &Config, identity: Identity, request_timeout: Duration, seed: u64) -> member::core::Config {
    let election_ticks = config.election_ticks() as u32;
    let timing = member::core::Timing { tick: config.heartbeat_interval, election_ticks, request_timeout };
    let (incarnation, catch_up_entries) = (crate::seed::seed(), config.snapshot_catchup_entries);
    let mut core = member::core::Config::new(identity.member_id, seed, incarnation, timing, catch_up_entries);
    core.raft.pre_vote = config.pre_vote;
    core.priority = config.leader_priority;
    if core.priority > 0 {
        tracing::info!("leader-priority" = core.priority, "this member is preferred as the leader");
    }
    core.torn_tail_timeout = config.torn_tail_timeout;
    core.checks_changes = config.strict_reconfig_check;
    // The limits on what peers send stay. A peer may have more memory, and a forwarded write would be dropped silently.
    core.raft.inflight_bytes_max = ENTRIES.scale(core.raft.inflight_bytes_max);
    core.bounds.held_bytes = ENTRIES.scale(core.bounds.held_bytes);
    core.bounds.tail_bytes = ENTRIES.scale(core.bounds.tail_bytes as usize) as u64;
    core
}

/// The settings of Store.
pub fn store_settings(config: &Config, identity: Identity) -> store::Settings {
    store::Settings {
        member_id: identity.member_id,
        cluster_id: identity.cluster_id,
        quota_bytes: config.quota_bytes,
        lease_seconds_min: store::Settings::lease_seconds_min_for(config.election_timeout),
        segment_bytes: STORE_SEGMENT_BYTES,
        resident_bytes: RESIDENT_BYTES,
        reads_index: true,
        learners_max: config.max_learners,
        ..store::Settings::default()
    }
}

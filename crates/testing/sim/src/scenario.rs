//! Scripted runs that reproduce known bugs. Each ends with the same checks as a random run. Its own assertions verify
//! that the intended situation occurred, and never count as the detection of a mutant. It checks further guarantees
//! with [`crate::check::guarantee`].

pub mod alarm_for_member_zero;
pub mod alarm_twice;
pub mod all_damaged;
pub mod all_killed;
pub mod applied_index_mismatch;
pub mod backlog_on_slow_link;
pub mod behind_on_slow_link;
pub mod broken_connections;
pub mod checkpoints_across_leaders;
pub mod concurrent_conf_changes;
pub mod corrupt_disk;
pub mod damaged_last_write;
pub mod damaged_logs;
pub mod degraded_minority;
pub mod deletion_near_compaction;
pub mod deposed_leader_and_leases;
pub mod duplicate_events;
pub mod expiry_after_fast_election;
pub mod follower_lost_in_catch_up;
pub mod forced_new_cluster;
pub mod forgotten_vote;
pub mod forwarded_renewals;
pub mod full_disk;
pub mod healthy_under_load;
pub mod interrupted_compaction;
pub mod interrupted_rejoin;
pub mod interrupted_snapshot;
pub mod interrupted_sweep;
pub mod late_heartbeat_responses;
pub mod leader_lost_in_catch_up;
pub mod learner_on_slow_link;
pub mod lease_deadline_rounding;
pub mod leases_across_leaders;
pub mod lost_blocks;
pub mod majority_lost;
pub mod member_replaced;
pub mod negative_lease_ids;
pub mod one_byte_differs;
pub mod power_loss_after_alarm;
pub mod power_loss_after_release;
pub mod power_loss_after_vote;
pub mod preferred_leader;
pub mod progress_under_load;
pub mod read_after_pause;
pub mod read_at_first_commit;
pub mod removed_members;
pub mod renewal_after_pause;
pub mod renewal_near_expiry;
pub mod renewal_races_grant;
pub mod renewals_at_deposed_etcd;
pub mod renewals_on_a_hung_disk;
pub mod renewals_on_a_slow_store;
pub mod repeated_leader_failures;
pub mod reports_of_exits;
pub mod response_before_sync;
pub mod responses_lost;
pub mod restart_on_stalled_disk;
pub mod restarting_proxies;
pub mod restored_and_read;
pub mod restored_from_backup;
pub mod revoked_in_snapshot;
pub mod rolled_back;
pub mod sick_replicas;
pub mod slow_majority;
pub mod slow_watch_and_compaction;
pub mod snapshot_during_sweep;
pub mod stalled_leader;
pub mod store_behind;
pub mod torn_tail;
pub mod two_snapshots;
pub mod txns_that_fail;
pub mod unsynced_directory;
pub mod users_restored;
pub mod watch_across_snapshot;
pub mod watch_bytes;
pub mod watch_from_minus_one;
pub mod watches_of_every_kind;

mod setup;

// The scenarios import these from here.
use crate::check::guarantee;
use crate::faults::Fault;
use crate::load::Mix;
use crate::time::SECOND;
use crate::world::{Outcome, World};
use setup::{await_leader, busy};

pub use crate::world::Variant;

/// A scenario.
pub type Scenario = fn(Variant) -> Outcome;

/// Pairs each scenario with the name of its module.
macro_rules! named {
    ($($module:ident),*) => { [$((stringify!($module), $module::run)),*] };
}

/// The scenarios that can run with a mutant, by name.
pub const ALL: [(&str, Scenario); 76] = named! {
    alarm_for_member_zero, alarm_twice, all_damaged, all_killed, applied_index_mismatch, backlog_on_slow_link,
    behind_on_slow_link, broken_connections, checkpoints_across_leaders, concurrent_conf_changes, corrupt_disk,
    damaged_last_write, damaged_logs, degraded_minority, deletion_near_compaction,
    deposed_leader_and_leases, duplicate_events,
    expiry_after_fast_election, follower_lost_in_catch_up, forced_new_cluster, forgotten_vote, forwarded_renewals,
    full_disk, healthy_under_load,
    interrupted_compaction, interrupted_rejoin, interrupted_snapshot, interrupted_sweep, late_heartbeat_responses,
    leader_lost_in_catch_up, learner_on_slow_link, lease_deadline_rounding, leases_across_leaders, lost_blocks,
    majority_lost, member_replaced, negative_lease_ids, power_loss_after_alarm, power_loss_after_release,
    power_loss_after_vote, preferred_leader,
    progress_under_load, read_after_pause, read_at_first_commit, removed_members, renewal_after_pause,
    renewal_near_expiry, renewal_races_grant, renewals_at_deposed_etcd, renewals_on_a_hung_disk,
    renewals_on_a_slow_store, repeated_leader_failures, reports_of_exits, response_before_sync, responses_lost,
    restart_on_stalled_disk, restarting_proxies, restored_and_read, restored_from_backup, revoked_in_snapshot,
    rolled_back, sick_replicas, slow_majority, slow_watch_and_compaction, snapshot_during_sweep, stalled_leader,
    store_behind, torn_tail, two_snapshots, txns_that_fail, unsynced_directory, users_restored, watch_across_snapshot,
    watch_bytes, watch_from_minus_one, watches_of_every_kind
};

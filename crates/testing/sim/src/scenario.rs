//! Scripted runs that reproduce known bugs. Each ends with the same checks as a random run. Its own assertions verify
//! that the intended situation occurred, and never count as the detection of a mutant. It checks further guarantees
//! with [`crate::check::guarantee`].

pub mod alarm_for_member_zero;
pub mod alarm_twice;
pub mod all_killed;
pub mod applied_index_mismatch;
pub mod backlog_on_slow_link;
pub mod behind_on_slow_link;
pub mod broken_connections;
pub mod checkpoints_across_leaders;
pub mod concurrent_conf_changes;
pub mod corrupt_disk;
pub mod deletion_near_compaction;
pub mod deposed_leader_and_leases;
pub mod duplicate_events;
pub mod follower_lost_in_catch_up;
pub mod forced_new_cluster;
pub mod full_disk;
pub mod interrupted_compaction;
pub mod interrupted_snapshot;
pub mod interrupted_sweep;
pub mod late_heartbeat_responses;
pub mod leader_lost_in_catch_up;
pub mod learner_on_slow_link;
pub mod lease_deadline_rounding;
pub mod leases_across_leaders;
pub mod majority_lost;
pub mod member_replaced;
pub mod negative_lease_ids;
pub mod one_byte_differs;
pub mod power_loss_after_alarm;
pub mod power_loss_after_vote;
pub mod progress_under_load;
pub mod read_after_pause;
pub mod read_at_first_commit;
pub mod removed_members;
pub mod renewal_after_pause;
pub mod renewal_near_expiry;
pub mod renewal_races_grant;
pub mod renewals_on_a_hung_disk;
pub mod repeated_leader_failures;
pub mod response_before_sync;
pub mod responses_lost;
pub mod restart_on_stalled_disk;
pub mod restored_and_read;
pub mod restored_from_backup;
pub mod revoked_in_snapshot;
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

/// The scenarios that can run with a mutant, by name.
pub const ALL: [(&str, Scenario); 57] = [
    ("alarm_for_member_zero", alarm_for_member_zero::run),
    ("alarm_twice", alarm_twice::run),
    ("all_killed", all_killed::run),
    ("applied_index_mismatch", applied_index_mismatch::run),
    ("backlog_on_slow_link", backlog_on_slow_link::run),
    ("behind_on_slow_link", behind_on_slow_link::run),
    ("broken_connections", broken_connections::run),
    ("checkpoints_across_leaders", checkpoints_across_leaders::run),
    ("concurrent_conf_changes", concurrent_conf_changes::run),
    ("corrupt_disk", corrupt_disk::run),
    ("deletion_near_compaction", deletion_near_compaction::run),
    ("deposed_leader_and_leases", deposed_leader_and_leases::run),
    ("duplicate_events", duplicate_events::run),
    ("follower_lost_in_catch_up", follower_lost_in_catch_up::run),
    ("forced_new_cluster", forced_new_cluster::run),
    ("full_disk", full_disk::run),
    ("interrupted_compaction", interrupted_compaction::run),
    ("interrupted_snapshot", interrupted_snapshot::run),
    ("interrupted_sweep", interrupted_sweep::run),
    ("late_heartbeat_responses", late_heartbeat_responses::run),
    ("leader_lost_in_catch_up", leader_lost_in_catch_up::run),
    ("learner_on_slow_link", learner_on_slow_link::run),
    ("lease_deadline_rounding", lease_deadline_rounding::run),
    ("leases_across_leaders", leases_across_leaders::run),
    ("majority_lost", majority_lost::run),
    ("member_replaced", member_replaced::run),
    ("negative_lease_ids", negative_lease_ids::run),
    ("power_loss_after_alarm", power_loss_after_alarm::run),
    ("power_loss_after_vote", power_loss_after_vote::run),
    ("progress_under_load", progress_under_load::run),
    ("read_after_pause", read_after_pause::run),
    ("read_at_first_commit", read_at_first_commit::run),
    ("removed_members", removed_members::run),
    ("renewal_after_pause", renewal_after_pause::run),
    ("renewal_near_expiry", renewal_near_expiry::run),
    ("renewal_races_grant", renewal_races_grant::run),
    ("renewals_on_a_hung_disk", renewals_on_a_hung_disk::run),
    ("repeated_leader_failures", repeated_leader_failures::run),
    ("response_before_sync", response_before_sync::run),
    ("responses_lost", responses_lost::run),
    ("restart_on_stalled_disk", restart_on_stalled_disk::run),
    ("restored_and_read", restored_and_read::run),
    ("restored_from_backup", restored_from_backup::run),
    ("revoked_in_snapshot", revoked_in_snapshot::run),
    ("slow_watch_and_compaction", slow_watch_and_compaction::run),
    ("snapshot_during_sweep", snapshot_during_sweep::run),
    ("stalled_leader", stalled_leader::run),
    ("store_behind", store_behind::run),
    ("torn_tail", torn_tail::run),
    ("two_snapshots", two_snapshots::run),
    ("txns_that_fail", txns_that_fail::run),
    ("unsynced_directory", unsynced_directory::run),
    ("users_restored", users_restored::run),
    ("watch_across_snapshot", watch_across_snapshot::run),
    ("watch_bytes", watch_bytes::run),
    ("watch_from_minus_one", watch_from_minus_one::run),
    ("watches_of_every_kind", watches_of_every_kind::run),
];

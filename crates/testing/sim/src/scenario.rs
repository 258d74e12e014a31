//! Scripted runs that reproduce known bugs. Each ends with the same checks as a random run. Its own assertions verify
//! that the intended situation occurred, and never count as the detection of a mutant. It checks further guarantees
//! with [`crate::check::guarantee`].

pub mod alarm_of_nobody;
pub mod alarm_then_power;
pub mod alarm_twice;
pub mod all_killed;
pub mod answer_before_disk;
pub mod answers_lost;
pub mod applied_apart_from_data;
pub mod backlog_on_slow_link;
pub mod behind_on_slow_link;
pub mod broken_connections;
pub mod changes_at_once;
pub mod checkpoints_over_leaders;
pub mod compaction_cut_short;
pub mod deletion_near_compaction;
pub mod deposed_leader_and_leases;
pub mod doubled_events;
pub mod full_disk;
pub mod late_answers;
pub mod leader_lost_in_catch_up;
pub mod leaders_come_and_go;
pub mod learner_on_slow_link;
pub mod leases_over_leaders;
pub mod leases_to_the_last;
pub mod lost_in_catch_up;
pub mod majority_lost;
pub mod member_replaced;
pub mod names_lost;
pub mod negative_lease_ids;
pub mod one_byte_differs;
pub mod progress_under_load;
pub mod read_after_pause;
pub mod read_at_first_commit;
pub mod renewal_after_pause;
pub mod renewal_near_the_end;
pub mod renewal_races_grant;
pub mod renewals_on_a_hung_disk;
pub mod rest_after_stall;
pub mod restored_and_read;
pub mod restored_from_backup;
pub mod revoked_in_snapshot;
pub mod rotten_disk;
pub mod slow_watch_and_compaction;
pub mod snapshot_beside_sweep;
pub mod snapshot_cut_short;
pub mod stalled_leader;
pub mod store_behind;
pub mod survivor_alone;
pub mod sweep_cut_short;
pub mod torn_tail;
pub mod two_snapshots;
pub mod txns_that_fail;
pub mod users_restored;
pub mod votes_forgotten;
pub mod watch_across_snapshot;
pub mod watch_bytes;
pub mod watch_from_minus_one;
pub mod watches_of_every_kind;
pub mod zombie_members;

mod setup;
mod variant;

use crate::world::Outcome;

pub use variant::Variant;

/// A scenario.
pub type Scenario = fn(Variant) -> Outcome;

/// The scenarios that can run with a mutant, by name.
pub const ALL: [(&str, Scenario); 57] = [
    ("alarm_of_nobody", alarm_of_nobody::run),
    ("alarm_then_power", alarm_then_power::run),
    ("alarm_twice", alarm_twice::run),
    ("all_killed", all_killed::run),
    ("answer_before_disk", answer_before_disk::run),
    ("answers_lost", answers_lost::run),
    ("applied_apart_from_data", applied_apart_from_data::run),
    ("backlog_on_slow_link", backlog_on_slow_link::run),
    ("behind_on_slow_link", behind_on_slow_link::run),
    ("broken_connections", broken_connections::run),
    ("changes_at_once", changes_at_once::run),
    ("checkpoints_over_leaders", checkpoints_over_leaders::run),
    ("compaction_cut_short", compaction_cut_short::run),
    ("deletion_near_compaction", deletion_near_compaction::run),
    ("deposed_leader_and_leases", deposed_leader_and_leases::run),
    ("doubled_events", doubled_events::run),
    ("full_disk", full_disk::run),
    ("late_answers", late_answers::run),
    ("leader_lost_in_catch_up", leader_lost_in_catch_up::run),
    ("leaders_come_and_go", leaders_come_and_go::run),
    ("learner_on_slow_link", learner_on_slow_link::run),
    ("leases_over_leaders", leases_over_leaders::run),
    ("leases_to_the_last", leases_to_the_last::run),
    ("lost_in_catch_up", lost_in_catch_up::run),
    ("majority_lost", majority_lost::run),
    ("member_replaced", member_replaced::run),
    ("names_lost", names_lost::run),
    ("negative_lease_ids", negative_lease_ids::run),
    ("progress_under_load", progress_under_load::run),
    ("read_after_pause", read_after_pause::run),
    ("read_at_first_commit", read_at_first_commit::run),
    ("renewal_after_pause", renewal_after_pause::run),
    ("renewal_near_the_end", renewal_near_the_end::run),
    ("renewal_races_grant", renewal_races_grant::run),
    ("renewals_on_a_hung_disk", renewals_on_a_hung_disk::run),
    ("rest_after_stall", rest_after_stall::run),
    ("restored_and_read", restored_and_read::run),
    ("restored_from_backup", restored_from_backup::run),
    ("revoked_in_snapshot", revoked_in_snapshot::run),
    ("rotten_disk", rotten_disk::run),
    ("slow_watch_and_compaction", slow_watch_and_compaction::run),
    ("snapshot_beside_sweep", snapshot_beside_sweep::run),
    ("snapshot_cut_short", snapshot_cut_short::run),
    ("stalled_leader", stalled_leader::run),
    ("store_behind", store_behind::run),
    ("survivor_alone", survivor_alone::run),
    ("sweep_cut_short", sweep_cut_short::run),
    ("torn_tail", torn_tail::run),
    ("two_snapshots", two_snapshots::run),
    ("txns_that_fail", txns_that_fail::run),
    ("users_restored", users_restored::run),
    ("votes_forgotten", votes_forgotten::run),
    ("watch_across_snapshot", watch_across_snapshot::run),
    ("watch_bytes", watch_bytes::run),
    ("watch_from_minus_one", watch_from_minus_one::run),
    ("watches_of_every_kind", watches_of_every_kind::run),
    ("zombie_members", zombie_members::run),
];

//! Runs each scenario with a few seeds.

use sim::faults::NAMES;
use sim::scenario::{self, Scenario, Variant};
use sim::{Settings, run};

fn run_seeds(scenario: Scenario) {
    run_many(2, scenario);
}

/// Runs the seeds below `seeds`. Each kind of fault that the scenario injects must have an effect.
fn run_many(seeds: u64, scenario: Scenario) {
    for seed in 0..seeds {
        let kinds = scenario(Variant::of(seed)).kinds;
        for (kind, name) in NAMES.iter().enumerate().filter(|&(kind, _)| kinds.drawn[kind] > 0) {
            assert!(kinds.effective[kind] > 0, "{name} has no effect with seed {seed}");
        }
    }
}

#[test]
fn a_single_member_acknowledges_only_durable_writes() {
    run_seeds(scenario::response_before_sync::run);
}

#[test]
fn applied_index_and_data_are_stored_atomically() {
    run_seeds(scenario::applied_index_mismatch::run);
}

#[test]
fn an_interrupted_compaction_loses_nothing() {
    run_seeds(scenario::interrupted_compaction::run);
}

#[test]
fn deletions_near_a_compaction_are_delivered() {
    run_seeds(scenario::deletion_near_compaction::run);
}

#[test]
fn progress_never_overtakes_events() {
    run_seeds(scenario::progress_under_load::run);
}

#[test]
fn a_leader_that_was_stopped_reads_nothing_stale() {
    run_seeds(scenario::read_after_pause::run);
}

#[test]
fn late_heartbeat_responses_confirm_no_newer_reads() {
    run_seeds(scenario::late_heartbeat_responses::run);
}

#[test]
fn two_snapshots_close_together_leave_one_whole_state() {
    run_seeds(scenario::two_snapshots::run);
}

#[test]
fn a_watch_continues_across_a_snapshot() {
    run_seeds(scenario::watch_across_snapshot::run);
}

#[test]
fn an_interrupted_snapshot_installation_is_atomic() {
    run_seeds(scenario::interrupted_snapshot::run);
}

#[test]
fn deleted_keys_stay_deleted_after_an_interrupted_sweep() {
    run_seeds(scenario::interrupted_sweep::run);
}

#[test]
fn a_transaction_fails_alike_on_every_member() {
    run_seeds(scenario::txns_that_fail::run);
}

#[test]
fn a_snapshot_and_a_sweep_do_not_disturb_each_other() {
    run_seeds(scenario::snapshot_during_sweep::run);
}

#[test]
fn leases_with_extreme_ids_are_equal_on_all_members() {
    run_seeds(scenario::negative_lease_ids::run);
}

#[test]
fn a_renewal_right_after_the_grant_finds_the_lease() {
    run_seeds(scenario::renewal_races_grant::run);
}

#[test]
fn an_alarm_advances_the_applied_index() {
    run_seeds(scenario::power_loss_after_alarm::run);
}

#[test]
fn an_alarm_raised_twice_is_one_alarm() {
    run_seeds(scenario::alarm_twice::run);
}

#[test]
fn a_deposed_leader_revokes_no_lease() {
    run_seeds(scenario::deposed_leader_and_leases::run);
}

#[test]
fn a_renewal_is_never_confirmed_after_the_revocation() {
    run_seeds(scenario::renewal_near_expiry::run);
}

#[test]
fn a_renewal_is_not_confirmed_by_a_read_round_from_before_a_pause() {
    run_seeds(scenario::renewal_after_pause::run);
}

/// Uses enough seeds for the disk to stall at any point of an election timeout.
#[test]
fn renewed_leases_survive_a_stalled_leader_disk() {
    run_many(24, scenario::renewals_on_a_hung_disk::run);
}

#[test]
fn leases_survive_repeated_leader_changes() {
    run_seeds(scenario::leases_across_leaders::run);
}

#[test]
fn a_lease_lives_to_the_end_of_its_last_millisecond() {
    run_seeds(scenario::lease_deadline_rounding::run);
}

#[test]
fn a_replacement_member_stays_promoted() {
    run_seeds(scenario::member_replaced::run);
}

#[test]
fn concurrent_membership_changes_all_get_responses() {
    run_many(4, scenario::concurrent_conf_changes::run);
}

#[test]
fn force_new_cluster_keeps_the_survivors_data() {
    run_many(4, scenario::forced_new_cluster::run);
}

#[test]
fn a_removed_member_does_not_come_back() {
    run_seeds(scenario::removed_members::run);
}

#[test]
fn the_directory_entry_of_a_segment_survives_power_loss() {
    run_seeds(scenario::unsynced_directory::run);
}

#[test]
fn a_torn_tail_is_truncated_without_losing_acknowledged_writes() {
    run_seeds(scenario::torn_tail::run);
}

#[test]
fn five_members_killed_at_once_lose_nothing() {
    run_seeds(scenario::all_killed::run);
}

#[test]
fn a_lost_response_neither_loses_nor_repeats_a_write() {
    run_seeds(scenario::responses_lost::run);
}

#[test]
fn requests_to_a_follower_take_effect_once_across_leader_failures() {
    run_many(4, scenario::repeated_leader_failures::run);
}

#[test]
fn a_new_leader_serves_no_reads_before_its_first_commit() {
    run_seeds(scenario::read_at_first_commit::run);
}

#[test]
fn a_slow_watch_receives_no_duplicates() {
    run_seeds(scenario::duplicate_events::run);
}

#[test]
fn a_compacted_watch_is_cancelled_with_the_compacted_revision() {
    run_seeds(scenario::slow_watch_and_compaction::run);
}

#[test]
fn a_full_disk_blocks_a_member_and_loses_nothing() {
    run_seeds(scenario::full_disk::run);
}

#[test]
fn flipped_bits_are_never_served() {
    run_seeds(scenario::corrupt_disk::run);
}

#[test]
fn a_leader_with_a_stalled_disk_is_replaced() {
    run_seeds(scenario::stalled_leader::run);
}

#[test]
fn a_connection_reset_loses_only_messages_in_flight() {
    run_seeds(scenario::broken_connections::run);
}

#[test]
fn a_member_that_differs_in_one_byte_is_identified_within_a_second() {
    for members in [2, 3, 5] {
        for seed in 0..6 {
            let time = scenario::one_byte_differs::detection_time(seed, members);
            assert!(time <= 1_000_000, "seed {seed}, {members} members: {time} µs");
        }
    }
}

#[test]
fn acknowledged_writes_survive_a_restart_on_a_stalled_disk() {
    run_seeds(scenario::restart_on_stalled_disk::run);
}

#[test]
fn reads_that_wait_for_a_snapshot_are_not_answered_from_before_it() {
    run_seeds(scenario::restored_and_read::run);
}

#[test]
fn a_restored_cluster_has_the_data_of_the_backup() {
    run_many(4, scenario::restored_from_backup::run);
}

#[test]
fn the_queue_of_a_slow_store_is_bounded_in_bytes() {
    run_seeds(scenario::store_behind::run);
}

#[test]
fn no_member_votes_twice_in_a_term() {
    run_seeds(scenario::power_loss_after_vote::run);
}

#[test]
fn a_cluster_without_a_majority_halts_without_wrong_responses() {
    run_many(4, scenario::majority_lost::run);
}

#[test]
fn an_alarm_for_member_zero_survives_power_loss_and_can_be_cleared() {
    run_seeds(scenario::alarm_for_member_zero::run);
}

#[test]
fn a_checkpoint_never_shortens_a_renewed_lease() {
    run_seeds(scenario::checkpoints_across_leaders::run);
}

#[test]
fn the_queue_of_a_slow_watch_is_bounded_in_bytes() {
    run_seeds(scenario::watch_bytes::run);
}

#[test]
fn every_watch_receives_the_events_it_requested() {
    run_seeds(scenario::watches_of_every_kind::run);
}

#[test]
fn a_watch_from_minus_one_is_refused() {
    run_seeds(scenario::watch_from_minus_one::run);
}

#[test]
fn a_revocation_in_a_snapshot_applies_to_requests_and_open_watches() {
    run_seeds(scenario::revoked_in_snapshot::run);
}

#[test]
fn users_and_roles_survive_a_restore_and_restarts() {
    run_seeds(scenario::users_restored::run);
}

#[test]
fn a_follower_on_a_slow_link_catches_up_with_one_snapshot() {
    run_seeds(scenario::behind_on_slow_link::run);
}

#[test]
fn a_learner_on_a_slow_link_is_promoted_after_one_snapshot() {
    run_seeds(scenario::learner_on_slow_link::run);
}

#[test]
fn missing_entries_cross_a_slow_link_without_many_copies() {
    run_seeds(scenario::backlog_on_slow_link::run);
}

#[test]
fn a_follower_catches_up_although_the_leader_changes() {
    run_many(4, scenario::leader_lost_in_catch_up::run);
}

#[test]
fn the_log_is_bounded_if_a_follower_stops_while_it_catches_up() {
    run_many(6, scenario::follower_lost_in_catch_up::run);
}

#[test]
fn corrupt_disks_on_any_number_of_members_cause_no_wrong_response() {
    let (mut halted, mut answered) = (0, 0);
    for seed in 0..24 {
        let outcome = run(Settings { unlimited_faults: true, ..Settings::of(seed) });
        halted += u32::from(outcome.halted);
        answered += outcome.counts.answered;
    }
    assert!((4..=20).contains(&halted) && answered > 1_000, "{halted} of 24 halted, {answered} answers");
}

//! Runs each scenario of the simulator.
//!
//! `cargo test` runs the first seed of each row. The step `sim` runs all, with an optimised build.

use sim::faults::NAMES;
use sim::scenario::{self, Scenario, Variant};
use sim::{Settings, run};

/// Runs the seeds below `seeds`. Each kind of fault that the scenario injects must have an effect.
fn run_seeds(seeds: u64, scenario: Scenario) {
    let seeds = if cfg!(debug_assertions) { 1 } else { seeds };
    for seed in 0..seeds {
        let kinds = scenario(Variant::of(seed)).kinds;
        for (kind, name) in NAMES.iter().enumerate().filter(|&(kind, _)| kinds.drawn[kind] > 0) {
            assert!(kinds.effective[kind] > 0, "{name} has no effect with seed {seed}");
        }
    }
}

/// Declares one test per row: its name, its scenario and the number of seeds.
macro_rules! tests {
    ($(fn $name:ident() => $scenario:ident, $seeds:literal;)*) => {$(
        #[test]
        fn $name() {
            run_seeds($seeds, scenario::$scenario::run);
        }
    )*};
}

tests! {
    fn a_single_member_acknowledges_only_durable_writes() => response_before_sync, 2;
    fn applied_index_and_data_are_stored_atomically() => applied_index_mismatch, 2;
    fn an_interrupted_compaction_loses_nothing() => interrupted_compaction, 2;
    fn deletions_near_a_compaction_are_delivered() => deletion_near_compaction, 2;
    fn progress_never_overtakes_events() => progress_under_load, 2;
    fn a_leader_that_was_stopped_reads_nothing_stale() => read_after_pause, 2;
    fn late_heartbeat_responses_confirm_no_newer_reads() => late_heartbeat_responses, 2;
    fn two_snapshots_close_together_leave_one_whole_state() => two_snapshots, 2;
    fn a_watch_continues_across_a_snapshot() => watch_across_snapshot, 2;
    fn an_interrupted_snapshot_installation_is_atomic() => interrupted_snapshot, 2;
    fn deleted_keys_stay_deleted_after_an_interrupted_sweep() => interrupted_sweep, 2;
    fn a_transaction_fails_alike_on_every_member() => txns_that_fail, 2;
    fn a_snapshot_and_a_sweep_do_not_disturb_each_other() => snapshot_during_sweep, 2;
    fn leases_with_extreme_ids_are_equal_on_all_members() => negative_lease_ids, 2;
    fn a_renewal_right_after_the_grant_finds_the_lease() => renewal_races_grant, 2;
    fn an_alarm_advances_the_applied_index() => power_loss_after_alarm, 2;
    fn an_alarm_raised_twice_is_one_alarm() => alarm_twice, 2;
    fn a_deposed_leader_revokes_no_lease() => deposed_leader_and_leases, 2;
    fn a_renewal_is_never_confirmed_after_the_revocation() => renewal_near_expiry, 2;
    fn a_renewal_is_not_confirmed_by_a_read_round_from_before_a_pause() => renewal_after_pause, 2;
    fn a_deposed_leader_promises_no_more_than_the_term_of_a_forwarded_renewal_proves() => forwarded_renewals, 2;
    // Uses enough seeds for the disk to stall at any point of an election timeout.
    fn renewed_leases_survive_a_stalled_leader_disk() => renewals_on_a_hung_disk, 24;
    fn leases_survive_repeated_leader_changes() => leases_across_leaders, 2;
    fn a_lease_lives_to_the_end_of_its_last_millisecond() => lease_deadline_rounding, 2;
    fn a_replacement_member_stays_promoted() => member_replaced, 2;
    fn concurrent_membership_changes_all_get_responses() => concurrent_conf_changes, 4;
    fn force_new_cluster_keeps_the_survivors_data() => forced_new_cluster, 4;
    fn a_removed_member_does_not_come_back() => removed_members, 2;
    fn the_directory_entry_of_a_segment_survives_power_loss() => unsynced_directory, 2;
    fn a_torn_tail_is_truncated_without_losing_acknowledged_writes() => torn_tail, 2;
    fn a_damaged_last_write_is_not_lost_to_a_member_that_lags() => damaged_last_write, 4;
    fn a_vote_survives_the_loss_of_its_block() => forgotten_vote, 4;
    fn lost_blocks_lose_no_acknowledged_write() => lost_blocks, 12;
    fn five_members_killed_at_once_lose_nothing() => all_killed, 2;
    fn a_lost_response_neither_loses_nor_repeats_a_write() => responses_lost, 2;
    fn requests_to_a_follower_take_effect_once_across_leader_failures() => repeated_leader_failures, 4;
    fn only_a_majority_of_reports_starts_a_fast_election() => reports_of_exits, 4;
    fn a_deposed_leader_does_not_report_a_renewed_lease_as_expired() => expiry_after_fast_election, 2;
    fn a_new_leader_serves_no_reads_before_its_first_commit() => read_at_first_commit, 2;
    fn a_slow_watch_receives_no_duplicates() => duplicate_events, 2;
    fn a_compacted_watch_is_cancelled_with_the_compacted_revision() => slow_watch_and_compaction, 2;
    fn a_full_disk_blocks_a_member_and_loses_nothing() => full_disk, 2;
    fn flipped_bits_are_never_served() => corrupt_disk, 2;
    fn a_leader_with_a_stalled_disk_is_replaced() => stalled_leader, 2;
    fn a_connection_reset_loses_only_messages_in_flight() => broken_connections, 2;
    fn acknowledged_writes_survive_a_restart_on_a_stalled_disk() => restart_on_stalled_disk, 2;
    fn reads_that_wait_for_a_snapshot_are_not_answered_from_before_it() => restored_and_read, 2;
    fn a_restored_cluster_has_the_data_of_the_backup() => restored_from_backup, 4;
    fn the_queue_of_a_slow_store_is_bounded_in_bytes() => store_behind, 2;
    fn no_member_votes_twice_in_a_term() => power_loss_after_vote, 2;
    fn the_log_keeps_what_the_store_has_not_synced() => power_loss_after_release, 2;
    fn a_cluster_without_a_majority_halts_without_wrong_responses() => majority_lost, 4;
    fn an_alarm_for_member_zero_survives_power_loss_and_can_be_cleared() => alarm_for_member_zero, 2;
    fn a_checkpoint_never_shortens_a_renewed_lease() => checkpoints_across_leaders, 2;
    fn the_queue_of_a_slow_watch_is_bounded_in_bytes() => watch_bytes, 2;
    fn every_watch_receives_the_events_it_requested() => watches_of_every_kind, 2;
    fn a_watch_from_minus_one_is_refused() => watch_from_minus_one, 2;
    fn a_revocation_in_a_snapshot_applies_to_requests_and_open_watches() => revoked_in_snapshot, 2;
    fn users_and_roles_survive_a_restore_and_restarts() => users_restored, 2;
    fn a_follower_on_a_slow_link_catches_up_with_one_snapshot() => behind_on_slow_link, 2;
    fn a_learner_on_a_slow_link_is_promoted_after_one_snapshot() => learner_on_slow_link, 2;
    fn missing_entries_cross_a_slow_link_without_many_copies() => backlog_on_slow_link, 2;
    fn a_follower_catches_up_although_the_leader_changes() => leader_lost_in_catch_up, 4;
    fn the_log_is_bounded_if_a_follower_stops_while_it_catches_up() => follower_lost_in_catch_up, 6;
    fn a_healthy_majority_serves_its_clients_and_keeps_their_leases() => degraded_minority, 36;
    fn sick_replicas_cost_the_voters_nothing_and_make_no_quorum() => sick_replicas, 6;
    fn a_slow_majority_is_slow_but_works() => slow_majority, 16;
    fn a_healthy_cluster_under_full_load_transfers_nothing() => healthy_under_load, 2;
    fn the_preferred_member_leads_while_it_is_healthy() => preferred_leader, 2;
    fn restarting_proxies_cause_no_repeated_elections() => restarting_proxies, 4;
    fn a_lease_outlasts_the_renewals_of_a_deposed_etcd_leader() => renewals_at_deposed_etcd, 10;
    fn renewals_reflect_committed_grants_and_revocations() => renewals_on_a_slow_store, 2;
    fn a_member_returns_after_any_damage_in_either_log() => damaged_logs, 4;
    fn a_flipped_bit_in_every_revision_log_loses_nothing() => all_damaged, 2;
    fn wiped_members_become_voters_although_the_rejoin_is_interrupted() => interrupted_rejoin, 6;
    fn a_follower_that_was_rolled_back_is_replaced() => rolled_back, 4;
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
fn corrupt_disks_on_any_number_of_members_cause_no_wrong_response() {
    let (mut halted, mut answered) = (0, 0);
    for seed in 0..48 {
        let outcome = run(Settings { unlimited_faults: true, ..Settings::of(seed) });
        halted += u32::from(outcome.halted);
        answered += outcome.counts.answered;
    }
    assert!((8..=40).contains(&halted) && answered > 1_000, "{halted} of 48 halted, {answered} answers");
}

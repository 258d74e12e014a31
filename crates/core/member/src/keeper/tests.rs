//! Unit tests of Keeper.

use super::*;

fn granted((id, ttl_seconds): (LeaseId, i64)) -> Granted {
    Granted { id, ttl_seconds, remaining_seconds: 0 }
}

fn keeper(leases: &[(LeaseId, i64)]) -> Keeper {
    let mut keeper = Keeper::default();
    keeper.reset(leases.iter().copied().map(granted), 0, 1_000);
    keeper
}

#[test]
fn only_a_leader_tracks_deadlines() {
    let mut keeper = keeper(&[(7, 2)]);
    assert_eq!(keeper.expired(1_000_000, |_| false), None);
    assert_eq!(keeper.keep_alive(7, 5), Err(NotLeading));
    assert_eq!(keeper.leases(), vec![7]);
}

#[test]
fn a_new_leader_gives_the_full_ttl_plus_an_election_timeout() {
    let mut keeper = keeper(&[(7, 2)]);
    keeper.lead(Term(3), 10_000, 1_000);
    assert_eq!(keeper.expired(13_000, |_| false), None);
    assert_eq!(keeper.expired(13_001, |_| false), Some((Term(3), vec![7])));
    assert_eq!(keeper.expired(13_002, |_| false), None, "returned only once");
    keeper.retry(7);
    assert_eq!(keeper.expired(13_002, |_| false), Some((Term(3), vec![7])));
    keeper.revoked(7);
    assert_eq!(keeper.expired(20_000, |_| false), None);
}

/// A leader since time 0, with one lease of 100 s and a checkpoint interval of 10 s.
fn checkpointing() -> Keeper {
    let mut keeper = Keeper::new(Some(10_000));
    keeper.lead(Term(1), 0, 0);
    keeper.granted(7, 100, 0);
    keeper
}

#[test]
fn a_checkpoint_shortens_the_lease_under_the_next_leader() {
    let mut keeper = Keeper::default();
    keeper.reset([Granted { id: 7, ttl_seconds: 100, remaining_seconds: 5 }].into_iter(), 0, 0);
    keeper.lead(Term(3), 0, 1_000);
    let left = keeper.remaining(7, 0);
    assert_eq!(left, Ok(Some(Remaining { granted_seconds: 100, left_seconds: 6 })));
    // A checkpoint that is applied later counts from the start of the term.
    keeper.checkpointed(7, 20, 4_000);
    assert_eq!(keeper.remaining(7, 4_000), Ok(Some(Remaining { granted_seconds: 100, left_seconds: 17 })));
}

#[test]
fn checkpoints_are_due_once_per_interval_for_longer_leases() {
    let mut keeper = checkpointing();
    keeper.granted(8, 10, 0);
    assert_eq!(keeper.due_checkpoints(9_999), None);
    assert_eq!(keeper.due_checkpoints(10_000), Some((Term(1), vec![(7, 90)])), "a lease of one interval needs none");
    assert_eq!(keeper.due_checkpoints(10_001), None);
    keeper.checkpointed(7, 90, 10_500);
    assert_eq!(keeper.due_checkpoints(20_499), None);
    assert_eq!(keeper.due_checkpoints(20_501), Some((Term(1), vec![(7, 80)])), "79.5 s, rounded up");
    keeper.follow();
    assert_eq!(keeper.due_checkpoints(1_000_000), None, "only a leader");
    assert_eq!(Keeper::default().due_checkpoints(1_000_000), None, "only if checkpoints are enabled");
}

#[test]
fn a_renewal_waits_until_the_checkpoint_is_cleared() {
    let mut keeper = checkpointing();
    keeper.due_checkpoints(10_000).expect("a checkpoint is due");
    keeper.checkpointed(7, 90, 10_100);
    assert_eq!(keeper.keep_alive(7, 15_000), Ok(Renewal::Waits(Some(Term(1)))));
    assert_eq!(keeper.keep_alive(7, 15_001), Ok(Renewal::Waits(None)), "one proposal is enough");
    assert_eq!(keeper.due_checkpoints(21_000), None, "no checkpoint is proposed meanwhile");
    assert_eq!(keeper.expired(100_000, |_| false), None, "a lease does not expire while its renewal waits");
    keeper.checkpointed(7, 0, 100_001);
    assert_eq!(keeper.cleared(7, 100_001), Ok(Renewal::Renewed(100)));
    assert_eq!(keeper.keep_alive(7, 100_002), Ok(Renewal::Renewed(100)), "no checkpoint is left to clear");
    assert_eq!(keeper.expired(200_003, |_| false), Some((Term(1), vec![7])));
}

/// A lease in its last interval has no checkpoint scheduled until it is renewed.
#[test]
fn a_lease_that_is_renewed_late_is_checkpointed_again() {
    let mut keeper = checkpointing();
    for left in (10..=90).rev().step_by(10) {
        let now = (100 - left) * 1_000;
        assert_eq!(keeper.due_checkpoints(now), Some((Term(1), vec![(7, left as i64)])));
        keeper.checkpointed(7, left as i64, now);
    }
    assert_eq!(keeper.due_checkpoints(99_000), None, "the lease expires before the next checkpoint");
    assert_eq!(keeper.keep_alive(7, 99_000), Ok(Renewal::Waits(Some(Term(1)))));
    keeper.checkpointed(7, 0, 99_100);
    assert_eq!(keeper.cleared(7, 99_200), Ok(Renewal::Renewed(100)));
    assert_eq!(keeper.due_checkpoints(109_199), None);
    assert_eq!(keeper.due_checkpoints(109_200), Some((Term(1), vec![(7, 90)])));
}

/// etcd considers only applied checkpoints, so one that is applied after the renewal shortens the lease there.
#[test]
fn a_renewal_waits_for_a_checkpoint_in_flight() {
    let mut keeper = checkpointing();
    keeper.due_checkpoints(10_000).expect("a checkpoint is due");
    assert_eq!(keeper.keep_alive(7, 10_050), Ok(Renewal::Waits(Some(Term(1)))));
    keeper.checkpointed(7, 90, 10_100);
    keeper.checkpointed(7, 0, 10_200);
    assert_eq!(keeper.cleared(7, 10_200), Ok(Renewal::Renewed(100)));
    assert_eq!(keeper.expired(110_200, |_| false), None);

    // A rejected checkpoint does not delay renewals.
    keeper.due_checkpoints(30_000).expect("a checkpoint is due");
    keeper.not_checkpointed(7);
    assert_eq!(keeper.keep_alive(7, 30_001), Ok(Renewal::Renewed(100)));
}

#[test]
fn a_clearing_ends_the_wait_for_all_earlier_checkpoints() {
    let mut keeper = checkpointing();
    keeper.due_checkpoints(10_000).expect("a checkpoint is due");
    keeper.due_checkpoints(20_000).expect("another one is due");

    assert_eq!(keeper.keep_alive(7, 30_050), Ok(Renewal::Waits(Some(Term(1)))));
    keeper.checkpointed(7, 0, 30_100);
    assert_eq!(keeper.cleared(7, 30_100), Ok(Renewal::Renewed(100)));
    assert_eq!(keeper.keep_alive(7, 30_200), Ok(Renewal::Renewed(100)));
}

#[test]
fn a_failed_clearing_is_proposed_again() {
    let mut keeper = checkpointing();
    keeper.due_checkpoints(10_000).expect("a checkpoint is due");
    assert_eq!(keeper.keep_alive(7, 10_050), Ok(Renewal::Waits(Some(Term(1)))));
    keeper.not_cleared(7);
    assert_eq!(keeper.keep_alive(7, 10_060), Ok(Renewal::Waits(Some(Term(1)))), "proposed again");
    keeper.revoked(7);
    assert_eq!(keeper.cleared(7, 10_070), Ok(Renewal::Ended), "revoked meanwhile");
    keeper.follow();
    assert_eq!(keeper.cleared(7, 10_080), Err(NotLeading));
}

#[test]
fn many_checkpoints_are_proposed_in_parts() {
    let mut keeper = Keeper::new(Some(1_000));
    keeper.lead(Term(1), 0, 0);
    let count = limits::CHECKPOINTS_PER_PROPOSAL as i64 * 2 + 5;
    (1..=count).for_each(|id| keeper.granted(id, 60, 0));
    let sizes: Vec<usize> =
        std::iter::from_fn(|| keeper.due_checkpoints(1_000)).map(|(_, leases)| leases.len()).collect();
    assert_eq!(sizes, [limits::CHECKPOINTS_PER_PROPOSAL, limits::CHECKPOINTS_PER_PROPOSAL, 5]);
    assert_eq!(keeper.stats().checkpointed, count as u64);
}

#[test]
fn a_lease_can_be_renewed_until_it_expires() {
    let mut keeper = keeper(&[]);
    keeper.lead(Term(1), 0, 0);
    keeper.granted(9, 2, 0);
    assert_eq!(keeper.keep_alive(9, 1_900), Ok(Renewal::Renewed(2)));
    assert_eq!(keeper.expired(3_900, |_| false), None, "still within the deadline's millisecond");
    assert_eq!(keeper.keep_alive(9, 3_901), Ok(Renewal::Ended), "expired, although not polled yet");
    assert_eq!(keeper.expired(3_901, |_| false), Some((Term(1), vec![9])));
    assert_eq!(keeper.keep_alive(9, 3_901), Ok(Renewal::Ended), "about to be revoked");
    assert_eq!(keeper.keep_alive(10, 0), Ok(Renewal::Ended), "unknown");
}

#[test]
fn a_deposed_leader_expires_no_leases() {
    let mut keeper = keeper(&[(1, 1)]);
    keeper.lead(Term(1), 0, 0);
    keeper.follow();
    assert_eq!(keeper.expired(u64::MAX, |_| false), None);
    assert_eq!(keeper.remaining(1, 0), Err(NotLeading));
}

#[test]
fn a_renewal_keeps_the_extension_of_a_new_leader() {
    let mut keeper = keeper(&[(7, 2)]);
    keeper.lead(Term(3), 0, 1_000);
    assert_eq!(keeper.keep_alive(7, 10), Ok(Renewal::Renewed(2)));
    assert_eq!(keeper.expired(3_000, |_| false), None, "2 s and the extension of 1 s");
    assert_eq!(keeper.expired(3_001, |_| false), Some((Term(3), vec![7])));
}

#[test]
fn a_snapshot_replaces_the_leases_and_resets_their_deadlines() {
    let mut keeper = keeper(&[(1, 1), (2, 5)]);
    keeper.lead(Term(4), 0, 0);
    assert_eq!(keeper.expired(1_001, |_| false), Some((Term(4), vec![1])));
    keeper.reset([(2, 5), (3, 1)].into_iter().map(granted), 2_000, 500);
    assert_eq!(keeper.keep_alive(1, 2_000), Ok(Renewal::Ended), "gone");
    assert_eq!(keeper.expired(3_500, |_| false), None);
    assert_eq!(keeper.expired(3_501, |_| false), Some((Term(4), vec![3])));
    keeper.revoked(99);
    assert_eq!(keeper.leases(), vec![3, 2], "ordered by deadline");
}

#[test]
fn revocations_in_flight_are_bounded_and_the_rest_follow() {
    let many: Vec<(LeaseId, i64)> = (1..=limits::REVOKES_IN_FLIGHT_MAX as i64 + 40).map(|id| (id, 1)).collect();
    let mut keeper = keeper(&many);
    keeper.lead(Term(1), 0, 0);
    let mut proposed = Vec::new();
    while let Some((_, ended)) = keeper.expired(5_000, |_| false) {
        assert!(ended.len() <= limits::EXPIRED_LEASES_PER_POLL);
        proposed.extend(ended);
    }
    assert_eq!(proposed.len(), limits::REVOKES_IN_FLIGHT_MAX);
    proposed.iter().for_each(|&id| keeper.revoked(id));
    let (_, rest) = keeper.expired(5_000, |_| false).expect("the limit is no longer exceeded");
    assert_eq!(rest.len(), 40);
}

#[test]
fn a_new_term_proposes_unfinished_revocations_again() {
    let mut keeper = keeper(&[(7, 1)]);
    keeper.lead(Term(1), 0, 0);
    assert_eq!(keeper.expired(1_001, |_| false), Some((Term(1), vec![7])));
    keeper.follow();
    keeper.lead(Term(2), 1_500, 0);
    assert_eq!(keeper.expired(2_500, |_| false), None, "the lease has its full TTL again");
    assert_eq!(keeper.expired(2_501, |_| false), Some((Term(2), vec![7])));
}

#[test]
fn the_longest_lease_does_not_overflow() {
    let mut keeper = keeper(&[(7, i64::MAX)]);
    keeper.lead(Term(1), u64::MAX - 5, 1_000);
    assert_eq!(keeper.expired(u64::MAX - 1, |_| false), None);
    assert_eq!(keeper.keep_alive(7, 5), Ok(Renewal::Renewed(i64::MAX)));
}

//! Hand-over, stalls, and the rounds of renewals. The simulator has the cases that depend on timing.

use super::harness::Cluster;
use member::core::{Input, Proposal, Rejection, Stall, TransferReason};
use member::ids::{Index, MemberId, Term};
use member::keeper::clock::Pace;
use member::keeper::driver::Notice;
use proto::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
use raft::Role;

/// The target and the reason of the last transfer of member 1.
fn transfer(cluster: &mut Cluster) -> Option<(u64, TransferReason)> {
    cluster.at(1).core.status().transfer.map(|it| (it.to.0, it.reason))
}

#[test]
fn a_leader_is_confirmed_without_its_disk_and_reports_committed_changes_of_leases() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).step(Input::ConfirmLeader(1, None));
    assert_eq!(cluster.at(2).failed_reads, [(1, Rejection::NotLeader)], "a follower does not ask the leader");
    cluster.at(1).hold_log = true;
    let revoke = InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id: 7 }), ..Default::default() };
    cluster.at(1).step(Input::Propose(Proposal::new(1, revoke, None)));
    cluster.deliver();
    cluster.at(1).step(Input::ConfirmLeader(2, None));
    cluster.at(1).read(3);
    cluster.deliver();
    assert_eq!(cluster.at(1).reads, [2], "any other read waits for its index");
    assert_eq!(
        cluster.at(1).notices,
        [Notice::CaughtUp(Term(1)), Notice::Committed(Index(2), store::ChangedLeases::Altered(vec![7]))]
    );
    cluster.at(1).hold_log = false;
    cluster.at(1).settle();
    assert_eq!(cluster.at(1).reads, [2, 3]);
    assert_eq!(cluster.at(1).notices[2..], [Notice::Applied(Index(2))]);
}

#[test]
fn a_forwarded_renewal_needs_no_round_among_three_voters_and_keeper_knows_the_committed_changes() {
    for (voters, is_quorum) in [(3, true), (5, false)] {
        let mut cluster = Cluster::with_leader(voters);
        cluster.at(1).hold_log = true;
        let revoke = InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id: 7 }), ..Default::default() };
        cluster.at(1).step(Input::Propose(Proposal::new(1, revoke, None)));
        cluster.deliver();

        let forwarder = cluster.at(2).core.status().forwarder_to(MemberId(1));
        cluster.at(1).step(Input::ConfirmLeader(2, forwarder));
        assert_eq!((cluster.at(1).reads == [2], cluster.at(1).sent.is_empty()), (is_quorum, is_quorum));

        cluster.deliver();
        assert_eq!(cluster.at(1).reads, [2]);
        assert_eq!(cluster.at(1).notices[1..], [Notice::Committed(Index(2), store::ChangedLeases::Altered(vec![7]))]);
    }
}

#[test]
fn a_forwarder_confirms_only_its_own_renewal_and_only_at_the_leader_of_its_term() {
    let mut cluster = Cluster::with_leader(3);
    let forwarder = cluster.at(2).core.status().forwarder_to(MemberId(1)).unwrap();
    assert_eq!(cluster.at(2).core.status().forwarder_to(MemberId(3)), None);
    cluster.at(3).step(Input::ConfirmLeader(1, Some(forwarder)));
    assert_eq!(cluster.at(3).failed_reads, [(1, Rejection::NotLeader)]);

    cluster.isolate(1);
    let later = raft::Forwarder { term: forwarder.term.next(), ..forwarder };
    for (id, forwarder) in [(2, None), (3, Some(later)), (4, Some(forwarder))] {
        cluster.at(1).core.step(Input::ConfirmLeader(id, forwarder));
    }
    cluster.at(1).settle();
    assert_eq!(cluster.at(1).reads, [4]);
}

#[test]
fn a_leader_without_a_quorum_stops_lease_time_and_rejects_its_rounds_when_it_steps_down() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(1);
    cluster.at(1).step(Input::ConfirmLeader(1, None));
    cluster.ticks(4);
    assert_eq!(cluster.at(1).notices[1..], [Notice::Pace(Pace::Stopped)]);
    cluster.ticks(20);
    assert_eq!(cluster.at(1).failed_reads, [(1, Rejection::NotLeader)]);
}

#[test]
fn a_leader_with_a_stalled_disk_hands_over_to_a_healthy_member_at_any_tick() {
    for phase in 0..10 {
        let mut cluster = Cluster::with_leader(3);
        cluster.ticks(10 + phase);
        (cluster.at(1).hold_log, cluster.at(3).hold_store) = (true, true);
        cluster.at(1).propose(1);
        cluster.deliver();
        cluster.ticks(13);
        assert_eq!(cluster.at(2).role(), Role::Leader, "it began {phase} ticks after a timeout");
        assert_eq!(transfer(&mut cluster), Some((2, TransferReason::SlowLog)));
    }
}

#[test]
fn single_slow_writes_cause_no_transfer() {
    let mut cluster = Cluster::with_leader(3);
    for id in 0..40 {
        cluster.at(1).hold_log = id % 2 == 0;
        cluster.at(1).propose(id);
        cluster.ticks(8);
        cluster.at(1).hold_log = false;
        cluster.ticks(3);
    }
    assert_eq!(transfer(&mut cluster), None);
}

#[test]
fn transfers_that_fail_are_repeated_ever_more_rarely() {
    let mut cluster = Cluster::with_leader(2);
    cluster.at(1).hold_store = true;
    cluster.at(1).propose(1);
    let mut starts = Vec::new();
    for tick in 0..200 {
        cluster.at(1).ticks(1);
        cluster.at(1).sent.retain(|message| message.kind != raft::MessageKind::TimeoutNow);
        cluster.deliver();
        starts.resize(cluster.at(1).core.status().transfer.map_or(0, |it| it.number as usize), tick);
    }
    let pauses: Vec<i32> = starts.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_eq!(pauses, [25, 41, 73]);
}

#[test]
fn a_follower_that_cannot_forward_renewals_leads_only_if_a_quorum_cannot() {
    for (reporters, target) in [(&[3][..], 2), (&[2], 3), (&[2, 3], 3)] {
        let mut cluster = Cluster::with_leader(3);
        for _ in 0..12 {
            reporters.iter().for_each(|id| cluster.at(*id).step(Input::CannotForward(MemberId(1))));
            cluster.ticks(1);
        }
        assert_eq!(transfer(&mut cluster), Some((target, TransferReason::NoRenewals)));
        assert_eq!(cluster.at(1).notices[1], Notice::Pace(Pace::Reduced));
    }
}

#[test]
fn a_vote_counts_although_its_sync_outlasts_the_election_timeout() {
    let mut cluster = Cluster::new(3);
    cluster.isolate(3);
    cluster.at(2).hold_log = true;
    cluster.at(1).step(Input::Campaign);
    cluster.ticks(40);
    assert_eq!(cluster.at(1).role(), Role::PreCandidate);
    cluster.at(2).hold_log = false;
    cluster.ticks(1);
    assert_eq!((cluster.at(1).role(), cluster.at(1).term()), (Role::Leader, Term(1)));
}

#[test]
fn a_target_that_receives_no_entries_campaigns_without_them() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(1).propose(1);
    cluster.ticks(1);
    cluster.drops_appends_of = Some(1);
    cluster.at(2).propose(2);
    cluster.ticks(14);
    assert_eq!(transfer(&mut cluster), Some((3, TransferReason::NoCommits)));
    assert_eq!(cluster.at(1).commands(), ["proposal 1"]);
    assert_eq!(cluster.at(2).superseded, [2]);
}

#[test]
fn a_follower_that_loses_all_members_at_once_keeps_its_leader() {
    let mut cluster = Cluster::with_leader(3);
    [1, 3, 1].into_iter().for_each(|id| cluster.at(2).step(Input::Down(MemberId(id))));
    let status = cluster.at(2).core.status();
    assert_eq!((status.leader, status.leader_changes, cluster.at(2).core.needs_subticks()), (MemberId(1), 1, false));
}

#[test]
fn a_leader_that_shuts_down_avoids_members_that_are_stalled_stopping_or_down() {
    let mut cluster = Cluster::with_leader(5);
    cluster.at(3).hold_store = true;
    cluster.at(4).step(Input::Resign);
    cluster.at(1).propose(1);
    cluster.ticks(6);
    cluster.at(1).step(Input::Down(MemberId(5)));
    cluster.at(1).step(Input::Resign);
    assert_eq!(transfer(&mut cluster), Some((2, TransferReason::Shutdown)));
}

#[test]
fn a_member_reports_a_stall_only_while_a_majority_makes_progress() {
    let mut cluster = Cluster::with_leader(3);
    let stalls = |cluster: &mut Cluster| {
        cluster.at(1).propose(1);
        cluster.ticks(25);
        [1, 2, 3].map(|id| cluster.at(id).core.status().stall)
    };
    cluster.at(3).hold_log = true;
    assert_eq!(stalls(&mut cluster), [None, None, Some(Stall::Log)]);
    cluster.at(2).hold_log = true;
    assert_eq!(stalls(&mut cluster), [None; 3]);
    (cluster.at(2).hold_log, cluster.at(3).hold_log) = (false, false);
    assert_eq!(stalls(&mut cluster), [None; 3]);
    cluster.cut.push((2, 1));
    assert_eq!(stalls(&mut cluster), [None, Some(Stall::Replication), None]);
}

#[test]
fn a_member_that_falls_ever_further_behind_reports_a_stall() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(3).hold_store = true;
    for id in 0..300 {
        cluster.at(1).propose(id);
        cluster.ticks(1);
        if id % 5 == 0 {
            cluster.at(3).apply_one();
        }
    }
    assert_eq!(cluster.at(3).core.status().stall, Some(Stall::Store));
    cluster.at(3).hold_store = false;
    cluster.ticks(2);
    assert_eq!(cluster.at(3).core.status().stall, None);
}

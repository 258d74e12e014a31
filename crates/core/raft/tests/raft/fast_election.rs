//! Elections after a report that the leader is down. No test ticks, so the election timeout never passes.

use raft::*;

use crate::cluster::*;

/// A cluster in which member 1 leads.
fn led(size: u64, adjust: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::with(size, adjust);
    cluster.elect(1);
    cluster
}

fn report(cluster: &mut Cluster, to: &[u64], down: u64) {
    to.iter().for_each(|id| cluster.on(*id, |raft| raft.report_down(MemberId(down))));
}

/// Runs the subticks of this many ticks. Members whose timers expire in the same subtick campaign concurrently.
fn run_subticks(cluster: &mut Cluster, ticks: u32) {
    for _ in 0..ticks * SUBTICKS_PER_TICK {
        cluster.ids().into_iter().for_each(|id| cluster.on(id, Raft::subtick));
        cluster.settle();
    }
}

fn needs_subticks(cluster: &Cluster) -> bool {
    cluster.members.values().any(|member| member.raft.needs_subticks())
}

#[test]
fn a_majority_elects_a_leader_within_a_tick_and_in_one_term() {
    for (size, seed) in [3, 5].into_iter().flat_map(|size| (0..50).map(move |seed| (size, seed))) {
        let mut cluster = led(size, |config| config.seed += seed);
        let term = cluster.status(1).term;
        cluster.isolate(1);
        report(&mut cluster, &Vec::from_iter(2..=size), 1);
        run_subticks(&mut cluster, 1);
        let leader = cluster.leader().unwrap();
        assert_eq!(cluster.status(leader).term, term.next(), "{size} members, seed {seed}");
        assert!(!needs_subticks(&cluster));
    }
}

#[test]
fn a_minority_deposes_no_leader_and_stops_after_an_election_timeout() {
    let mut cluster = led(5, |_| {});
    let term = cluster.status(1).term;
    report(&mut cluster, &[2, 3], 1);
    run_subticks(&mut cluster, 9);
    assert!(needs_subticks(&cluster));
    run_subticks(&mut cluster, 1);
    assert!(!needs_subticks(&cluster));
    assert_eq!(cluster.leader(), Some(1));
    assert!(cluster.ids().into_iter().all(|id| cluster.status(id).term == term));
}

#[test]
fn a_message_from_the_leader_cancels_a_report() {
    let mut cluster = led(3, |_| {});
    report(&mut cluster, &[2], 1);
    assert_eq!(cluster.status(2).leader, MemberId::NONE);
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    assert!(!needs_subticks(&cluster));
    report(&mut cluster, &[3], 1);
    run_subticks(&mut cluster, 2);
    assert_eq!((cluster.leader(), cluster.status(2).leader), (Some(1), MemberId(1)));
}

#[test]
fn a_report_about_another_member_has_no_effect() {
    let mut cluster = led(3, |_| {});
    report(&mut cluster, &[1, 2], 3);
    report(&mut cluster, &[1], 1);
    assert!(!needs_subticks(&cluster));
    assert_eq!((cluster.leader(), cluster.status(2).leader), (Some(1), MemberId(1)));
}

#[test]
fn a_report_has_no_effect_without_pre_vote_or_the_quorum_check() {
    for (pre_vote, check_quorum) in [(false, true), (true, false)] {
        let mut cluster = led(3, |config| (config.pre_vote, config.check_quorum) = (pre_vote, check_quorum));
        report(&mut cluster, &[2, 3], 1);
        assert!(!needs_subticks(&cluster));
        assert_eq!(cluster.status(2).leader, MemberId(1));
    }
}

#[test]
fn the_longer_log_wins_although_the_other_member_notices_later() {
    let mut cluster = led(3, |_| {});
    cluster.cut.insert((1, 3));
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    cluster.isolate(1);
    report(&mut cluster, &[2], 1);
    run_subticks(&mut cluster, 1);
    assert_eq!(cluster.status(2).role, Role::PreCandidate, "member 3 ignores the requests");
    report(&mut cluster, &[3], 1);
    run_subticks(&mut cluster, 1);
    assert_eq!(cluster.leader(), Some(2));
    assert_eq!(cluster.commands(3), ["a"]);
}

#[test]
fn crossing_pre_votes_do_not_split_the_vote() {
    let mut cluster = led(3, |_| {});
    cluster.isolate(1);
    report(&mut cluster, &[2, 3], 1);
    cluster.on(2, Raft::campaign);
    cluster.on(3, Raft::campaign);
    cluster.settle();
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn a_split_vote_is_repeated_within_a_tick() {
    let mut cluster = led(3, |_| {});
    let term = cluster.status(1).term;
    cluster.isolate(1);
    report(&mut cluster, &[2, 3], 1);
    for (id, other) in [(2, 3), (3, 2)] {
        cluster.on(id, Raft::campaign);
        cluster.network.clear();
        cluster.on(id, |raft| raft.step(message(MessageKind::PreVoteResp, other, id, term.0 + 1))).unwrap();
    }
    cluster.settle();
    assert_eq!([2, 3].map(|id| cluster.status(id).role), [Role::Candidate; 2]);
    run_subticks(&mut cluster, 1);
    let leader = cluster.leader().unwrap();
    assert_eq!(cluster.status(leader).term, term.next().next());
}

#[test]
fn a_candidate_waits_for_a_voter_with_a_slow_disk() {
    let mut cluster = led(3, |_| {});
    let term = cluster.status(1).term;
    cluster.isolate(1);
    report(&mut cluster, &[2, 3], 1);
    cluster.member(3).hold_log = true;
    cluster.on(2, Raft::campaign);
    cluster.settle();
    run_subticks(&mut cluster, 5);
    cluster.member(3).hold_log = false;
    cluster.settle();
    assert_eq!((cluster.leader(), cluster.status(2).term), (Some(2), term.next()));
}

//! Elections: eligibility, protection against disruption, and durability of votes.

use crate::cluster::*;
use raft::MessageKind::*;
use raft::*;

fn at_term(term: Term) -> HardState {
    HardState { term, vote: MemberId::NONE, commit: Index(0) }
}

#[test]
fn a_leader_is_elected_after_a_timeout() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.leader(), None);
    cluster.run(25);
    let leader = cluster.leader().expect("a leader is elected after two election timeouts");
    for id in cluster.ids() {
        assert_eq!(cluster.status(id).leader, MemberId(leader));
        assert_eq!(cluster.members[&id].soft.leader, MemberId(leader));
    }
}

#[test]
fn a_single_member_leads_alone() {
    let mut cluster = Cluster::new(1);
    cluster.run(20);
    assert_eq!(cluster.leader(), Some(1));
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    assert_eq!(cluster.commands(1), ["a"]);
}

#[test]
fn the_randomized_timeout_is_between_one_and_two_election_timeouts() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let conf_state = ConfState { voters: [1, 2].map(MemberId).to_vec(), ..ConfState::default() };
        let snapshot = SnapshotMeta { index: Index(0), term: Term(0), conf_state };
        let restored = Restored { snapshot, ..Restored::default() };
        let mut raft = Raft::new(Config { seed, ..config(1) }, restored);
        let ticks = (1..100).find(|_| {
            raft.tick();
            raft.status().role != Role::Follower
        });
        seen.insert(ticks.unwrap());
    }
    assert_eq!((seen.first(), seen.last()), (Some(&10), Some(&19)));
    assert_eq!(seen.len(), 10, "every possible timeout occurs");
}

#[test]
fn a_non_voter_detects_a_silent_leader() {
    let heartbeat = Message { from: MemberId(2), term: Term(3), ..Message::new(Heartbeat, MemberId(1)) };
    let as_learner = ConfState { voters: vec![MemberId(2)], learners: vec![MemberId(1)], ..ConfState::default() };
    for conf_state in [ConfState::default(), as_learner] {
        let snapshot = SnapshotMeta { index: Index(0), term: Term(0), conf_state };
        let mut raft = Raft::new(config(1), Restored { snapshot, ..Restored::default() });
        (0..30).for_each(|_| raft.tick());
        assert!(!raft.leader_is_silent(), "there is no leader");
        for _ in 0..2 {
            raft.step(heartbeat.clone()).unwrap();
            (0..19).for_each(|_| raft.tick());
            assert!(!raft.leader_is_silent(), "still within the election timeout");
            raft.tick();
            assert!(raft.leader_is_silent());
            assert_eq!(raft.leader_id(), MemberId(2));
        }
    }
}

#[test]
fn with_pre_vote_an_isolated_member_causes_no_election() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    let term = cluster.status(1).term;
    cluster.isolate(3);
    cluster.run(100);
    assert_eq!(cluster.status(3).term, term, "a pre-vote does not raise the term");
    assert_eq!(cluster.status(3).role, Role::PreCandidate);
    cluster.heal();
    cluster.run(30);
    assert_eq!((cluster.leader(), cluster.status(1).term), (Some(1), term));
    assert_eq!(cluster.status(3).leader, MemberId(1));
}

#[test]
fn without_pre_vote_a_stuck_member_recovers() {
    let mut cluster = Cluster::with(3, |config| config.pre_vote = false);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.run(100);
    let term = cluster.status(3).term;
    assert!(term > cluster.status(1).term);
    cluster.heal();
    cluster.run(60);
    // Its response to the old leader's heartbeat carries the higher term, which causes a new election.
    let leader = cluster.leader().unwrap();
    assert!(cluster.status(leader).term > term);
    assert!(cluster.ids().iter().all(|id| cluster.status(*id).leader == MemberId(leader)));
}

#[test]
fn a_leader_without_a_quorum_steps_down() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(1);
    cluster.run(20);
    assert_ne!(cluster.status(1).role, Role::Leader);
    assert_eq!(cluster.propose(1, "a"), Err(ProposeError::NoLeader));
    cluster.run(20);
    assert!(matches!(cluster.leader(), Some(2 | 3)));
}

#[test]
fn without_check_quorum_an_isolated_leader_does_not_step_down() {
    let mut cluster = Cluster::with(3, |config| config.check_quorum = false);
    cluster.elect(1);
    cluster.isolate(1);
    cluster.run(50);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn the_leader_lease_blocks_votes_except_for_a_transfer() {
    for kind in [Vote, PreVote] {
        let mut raft = standalone(1, 3, at_term(Term(2)), &[1, 2]);
        raft.step(message(Heartbeat, 2, 1, 2)).unwrap();
        take_all(&mut raft);
        let mut request = message(kind, 3, 1, 9);
        request.index = Index(5);
        request.log_term = Term(8);
        raft.step(request.clone()).unwrap();
        assert_eq!(take_all(&mut raft), [], "the lease is not over");
        assert_eq!(raft.status().term, Term(2));
        request.context = CAMPAIGN_TRANSFER.into();
        raft.step(request.clone()).unwrap();
        let responses = take_all(&mut raft);
        assert_eq!(responses.len(), 1);
        assert!(!responses[0].reject);
        // After an election timeout of silence the lease is over.
        let mut raft = standalone(1, 3, at_term(Term(2)), &[1, 2]);
        raft.step(message(Heartbeat, 2, 1, 2)).unwrap();
        take_all(&mut raft);
        for _ in 0..10 {
            raft.tick();
        }
        request.context = Default::default();
        raft.step(request).unwrap();
        let granted = take_all(&mut raft).into_iter().any(|m| m.to == MemberId(3) && !m.reject && m.term == Term(9));
        assert!(granted);
    }
}

#[test]
fn responses_carry_the_right_term() {
    let mut raft = standalone(1, 3, at_term(Term(5)), &[1, 5]);
    // A stale pre-vote is rejected with our term, so that the sender can catch up.
    raft.step(message(PreVote, 2, 1, 3)).unwrap();
    let response = take_all(&mut raft).remove(0);
    assert_eq!((response.kind, response.term, response.reject), (PreVoteResp, Term(5), true));
    // An old vote request is ignored.
    raft.step(message(Vote, 2, 1, 3)).unwrap();
    assert_eq!(take_all(&mut raft), []);
    // A granted pre-vote carries the term asked for and changes nothing here.
    let mut request = message(PreVote, 2, 1, 7);
    (request.index, request.log_term) = (Index(2), Term(5));
    raft.step(request.clone()).unwrap();
    let response = take_all(&mut raft).remove(0);
    assert_eq!(
        (response.term, response.reject, raft.status().term, raft.status().vote),
        (Term(7), false, Term(5), MemberId::NONE)
    );
    // With a shorter log it is rejected, with our term.
    request.index = Index(1);
    raft.step(request).unwrap();
    let response = take_all(&mut raft).remove(0);
    assert_eq!((response.term, response.reject), (Term(5), true));
    // A leader of an old term receives the current term.
    raft.step(message(Heartbeat, 3, 1, 4)).unwrap();
    let response = take_all(&mut raft).remove(0);
    assert_eq!((response.kind, response.term, response.index, response.reject), (AppResp, Term(5), Index(0), false));
}

#[test]
fn one_vote_per_term_and_only_for_an_up_to_date_log() {
    let request = |from, log_term, index| Message { log_term, index, ..message(Vote, from, 1, 6) };
    let mut raft = standalone(1, 3, at_term(Term(5)), &[1, 5]);
    let mut is_granted = |from, log_term, index| {
        raft.step(request(from, log_term, index)).unwrap();
        let response = take_all(&mut raft).remove(0);
        assert_eq!((response.kind, response.term), (VoteResp, Term(6)));
        !response.reject
    };
    assert!(!is_granted(2, Term(4), Index(100)), "an older last term");
    assert!(!is_granted(2, Term(5), Index(1)), "a shorter log");
    assert!(is_granted(2, Term(5), Index(2)));
    assert!(!is_granted(3, Term(9), Index(9)), "the vote is already cast");
    assert!(is_granted(2, Term(5), Index(2)), "the same answer to the same member");
}

#[test]
fn a_vote_is_sent_when_it_is_durable() {
    let mut cluster = Cluster::new(3);
    cluster.member(1).hold_log = true;
    cluster.on(1, Raft::campaign);
    cluster.settle();
    take_transcript(&mut cluster);
    assert_eq!(cluster.status(1).role, Role::Candidate, "the pre-vote is won without any write");
    assert!(cluster.network.is_empty(), "no request is sent before the candidate's vote is durable");
    cluster.member(2).hold_log = true;
    cluster.member(3).hold_log = true;
    cluster.write_and_ack(1);
    assert_eq!(cluster.network.len(), 2);
    cluster.deliver(0);
    cluster.deliver(0);
    assert_eq!(cluster.status(2).vote, MemberId(1));
    assert!(cluster.network.is_empty(), "a grant waits for its write");
    cluster.write_and_ack(2);
    assert_eq!(cluster.network.len(), 1);
    cluster.deliver(0);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn a_crash_before_the_self_vote_is_durable_sends_no_vote_requests() {
    let mut cluster = Cluster::new(3);
    cluster.member(1).hold_log = true;
    cluster.on(1, Raft::campaign);
    cluster.settle();
    let term = cluster.status(1).term;
    cluster.crash(1, 0, Index(0));
    assert_eq!(cluster.status(1).term, term.previous());
    assert!(cluster.transcript.iter().all(|line| !line.contains(" Vote ")));
}

#[test]
fn a_late_self_vote_counts_only_in_its_term() {
    let mut cluster = Cluster::new(1);
    cluster.member(1).hold_log = true;
    cluster.on(1, Raft::campaign);
    cluster.on(1, Raft::campaign);
    assert_eq!(cluster.status(1).term, Term(3));
    cluster.write_and_ack(1);
    assert_eq!(cluster.status(1).role, Role::Candidate, "the vote of term 2 is durable, that of term 3 is not");
    cluster.write_and_ack(1);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn a_candidate_that_loses_becomes_a_follower() {
    let mut raft = standalone(1, 3, at_term(Term(1)), &[1]);
    raft.campaign();
    take_all(&mut raft);
    for from in [2, 3] {
        let mut response = message(PreVoteResp, from, 1, 1);
        response.reject = true;
        raft.step(response).unwrap();
    }
    assert_eq!((raft.status().role, raft.status().term), (Role::Follower, Term(1)));
}

#[test]
fn only_responses_to_the_current_campaign_count() {
    let mut raft = standalone(1, 5, at_term(Term(1)), &[1]);
    raft.campaign();
    for from in [2, 3] {
        raft.step(message(PreVoteResp, from, 1, 2)).unwrap();
    }
    take_all(&mut raft);
    assert_eq!((raft.status().role, raft.status().term), (Role::Candidate, Term(2)));
    for from in [4, 5] {
        raft.step(message(PreVoteResp, from, 1, 2)).unwrap();
    }
    assert_eq!(raft.status().role, Role::Candidate, "late pre-votes do not count as votes");
    raft.step(message(VoteResp, 4, 1, 2)).unwrap();
    raft.step(message(VoteResp, 4, 1, 2)).unwrap();
    assert_eq!(raft.status().role, Role::Candidate, "no member votes twice");
    raft.step(message(VoteResp, 5, 1, 2)).unwrap();
    assert_eq!(raft.status().role, Role::Leader);
}

#[test]
fn a_candidate_follows_the_leader_of_its_term() {
    let mut raft = standalone(1, 3, at_term(Term(1)), &[1]);
    raft.campaign();
    raft.step(message(PreVoteResp, 2, 1, 2)).unwrap();
    take_all(&mut raft);
    assert_eq!(raft.status().role, Role::Candidate);
    raft.step(message(Heartbeat, 3, 1, 2)).unwrap();
    assert_eq!((raft.status().role, raft.status().leader), (Role::Follower, MemberId(3)));
    assert_eq!(raft.status().vote, MemberId(1), "the vote of this term is not forgotten");
}

#[test]
fn non_voters_do_not_campaign() {
    // No configuration yet.
    let mut raft = Raft::new(config(1), Restored::default());
    raft.campaign();
    assert_eq!(raft.status().role, Role::Follower);
    // A learner.
    let conf_state = ConfState { voters: vec![MemberId(1)], learners: vec![MemberId(2)], ..ConfState::default() };
    let snapshot = SnapshotMeta { index: Index(0), term: Term(0), conf_state };
    let mut raft = Raft::new(config(2), Restored { snapshot, ..Restored::default() });
    for _ in 0..50 {
        raft.tick();
    }
    raft.step(message(TimeoutNow, 1, 2, 1)).unwrap();
    assert_eq!(raft.status().role, Role::Follower);
    // Bootstrapped, but the first entries are not applied.
    let mut cluster = Cluster::new(2);
    cluster.crash(1, 0, Index(0));
    assert!(cluster.members[&1].raft.conf_state().voters.is_empty());
    cluster.on(1, Raft::campaign);
    assert_eq!(cluster.status(1).role, Role::Follower);
    cluster.settle();
    cluster.elect(1);
}

#[test]
fn an_unapplied_committed_change_prevents_a_campaign() {
    let mut cluster = Cluster::new(3);
    cluster.add_empty(4);
    cluster.elect(1);
    cluster.member(2).hold_store = true;
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.settle();
    let status = cluster.status(2);
    assert!(status.commit > status.applied);
    cluster.isolate(1);
    for _ in 0..15 {
        cluster.on(2, Raft::tick);
    }
    cluster.on(2, Raft::campaign);
    assert_eq!(cluster.status(2).role, Role::Follower);
    cluster.member(2).hold_store = false;
    cluster.settle();
    cluster.on(3, Raft::forget_leader);
    cluster.elect(2);
}

#[test]
fn forgetting_the_leader_allows_an_election() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.on(2, Raft::forget_leader);
    assert_eq!(cluster.status(2).leader, MemberId::NONE);
    cluster.on(2, Raft::campaign);
    cluster.on(3, Raft::forget_leader);
    cluster.settle();
    assert_eq!(cluster.leader(), Some(2));
}

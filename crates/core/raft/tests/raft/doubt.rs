//! Members whose logs may have lost their end.

use crate::cluster::*;
use raft::*;

const WITHOUT_VOTE: TornTail = TornTail { committed: (Index(0), Term(0)), term: None, lacks_vote: true, ticks: None };

/// Members 1 and 2 have committed "kept" while 3 lagged. All have restarted, and 2 has lost that entry. Returns its
/// index and term.
fn after_damage(pre_vote: bool) -> (Cluster, (Index, Term)) {
    let mut cluster = Cluster::with(3, |config| config.pre_vote = pre_vote);
    cluster.elect(1);
    cluster.isolate(3);
    let before = cluster.member(2).disk.clone();
    cluster.propose(1, "kept").unwrap();
    cluster.settle();
    let lost = (before.last() + 1, before.hard_state.term);
    cluster.member(2).disk = before;
    cluster.heal();
    (1..=3).for_each(|id| cluster.crash(id, 0, Index(0)));
    (cluster, lost)
}

#[test]
fn a_member_in_doubt_waits_for_the_one_that_has_its_lost_entry() {
    for pre_vote in [true, false] {
        let (mut cluster, _) = after_damage(pre_vote);
        cluster.on(2, |raft| raft.doubt_tail(TornTail::default()));
        cluster.isolate(1);
        cluster.run(1000);
        assert_eq!(cluster.leader(), None);
        assert_eq!(cluster.member(2).raft.awaited_voters(), [MemberId(1)]);
        cluster.heal();
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(1));
        assert_eq!(cluster.commands(3), ["kept"]);
        assert_eq!(cluster.member(2).raft.doubt(), Doubt::Settled);
    }
}

#[test]
fn the_wait_counts_from_the_first_answer_and_ends_with_a_report() {
    for wait in [0, 50] {
        let (mut cluster, (lost, _)) = after_damage(true);
        // The harness forbids a leader without a committed entry.
        cluster.committed.remove(&lost);
        cluster.members.remove(&1);
        cluster.on(2, |raft| raft.doubt_tail(TornTail { ticks: Some(wait), ..TornTail::default() }));
        cluster.isolate(2);
        cluster.run(100);
        cluster.heal();
        cluster.run(wait);
        assert_eq!((cluster.member(2).raft.doubt(), cluster.leader()), (Doubt::Waiting, None));
        cluster.run(60);
        assert_eq!(cluster.member(2).raft.doubt(), Doubt::Abandoned(lost - 1));
        assert!(cluster.leader().is_some());
    }
}

#[test]
fn the_wait_does_not_run_out_while_no_quorum_runs() {
    let mut cluster = Cluster::new(5);
    cluster.elect(1);
    (1..=5).for_each(|id| cluster.crash(id, 0, Index(0)));
    cluster.on(1, |raft| raft.doubt_tail(TornTail { ticks: Some(50), ..TornTail::default() }));
    (3..=5).for_each(|id| cluster.isolate(id));
    cluster.run(200);
    assert_eq!(cluster.member(1).raft.doubt(), Doubt::Waiting);
}

#[test]
fn any_members_may_be_torn_without_a_delay_if_all_return() {
    for (size, pre_vote) in [(1, true), (2, true), (3, true), (3, false), (5, true)] {
        for torn in 1..1 << size {
            let mut cluster = Cluster::with(size, |config| config.pre_vote = pre_vote);
            cluster.elect(1);
            // Only the leader has the last entry.
            cluster.isolate(1);
            cluster.propose(1, "last").unwrap();
            cluster.settle();
            cluster.heal();
            for id in 1..=size {
                cluster.crash(id, 0, Index(0));
                if torn >> (id - 1) & 1 == 1 {
                    cluster.on(id, |raft| raft.doubt_tail(TornTail::default()));
                }
            }
            let term = cluster.status(1).term;
            cluster.run(21);
            let has_election = (1..=size).any(|id| cluster.status(id).term > term);
            assert!(has_election, "no election within the longest timeout: {size} members, {torn:b}");
            // The votes may be split, as in any election.
            cluster.run(80);
            assert!(cluster.leader().is_some(), "{size} members, {torn:b}");
            assert!(cluster.members.values().all(|member| member.raft.doubt() == Doubt::Settled), "{torn:b}");
        }
    }
}

#[test]
fn a_leader_settles_the_doubt_of_a_voter_or_learner_by_committing_its_proposal() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.add_empty(4);
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.run(3);
    let term = cluster.status(1).term;

    for (id, torn) in [(2, TornTail::default()), (4, TornTail::default()), (3, WITHOUT_VOTE)] {
        cluster.crash(id, 0, Index(0));
        cluster.on(id, |raft| raft.doubt_tail(torn));
        cluster.propose(1, &format!("of another member, {id}")).unwrap();
        cluster.run(5);
        assert_eq!(cluster.member(id).raft.doubt(), Doubt::Waiting, "the leader may count a lost acknowledgement");

        cluster.propose(id, &format!("own, {id}")).unwrap();
        cluster.run(2);
        assert_eq!(cluster.member(id).raft.doubt(), Doubt::Settled);
        assert_eq!((cluster.leader(), cluster.status(1).term), (Some(1), term));
    }
}

#[test]
fn a_member_that_has_lost_what_its_leader_counts_on_gets_it_back_in_the_next_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    let before = cluster.member(2).disk.clone();
    cluster.propose(1, "kept").unwrap();
    cluster.settle();

    cluster.member(2).disk = before;
    cluster.crash(2, 0, Index(0));
    cluster.on(2, |raft| raft.doubt_tail(TornTail::default()));
    cluster.run(60);

    assert_eq!((cluster.leader(), cluster.member(2).raft.doubt()), (Some(1), Doubt::Settled));
    assert_eq!(cluster.commands(2), ["kept"]);
}

#[test]
fn an_operator_or_a_voter_without_data_ends_the_wait_with_a_report() {
    let ends: [fn(&mut Raft); 2] = [Raft::accept_loss, |raft| raft.excuse_voter(MemberId(1))];
    for (end, torn) in ends.into_iter().flat_map(|end| [(end, TornTail::default()), (end, WITHOUT_VOTE)]) {
        let (mut cluster, (lost, _)) = after_damage(true);
        cluster.committed.remove(&lost);
        cluster.members.remove(&1);
        cluster.on(2, |raft| raft.doubt_tail(torn));
        cluster.on(2, |raft| raft.excuse_voter(MemberId(9)));
        cluster.run(100);
        assert_eq!(cluster.leader(), None);

        cluster.on(2, end);
        cluster.run(100);
        assert!(cluster.leader().is_some());
        assert_eq!(cluster.member(2).raft.doubt(), Doubt::Abandoned(lost - 1));
        assert_eq!(cluster.member(2).raft.awaited_voters(), []);
    }
}

#[test]
fn an_entry_that_every_voter_has_lost_is_reported_at_once() {
    for others_elect in [false, true] {
        let mut cluster = Cluster::new(3);
        cluster.elect(1);
        let Status { last, term, .. } = cluster.status(2);
        (1..=3).for_each(|id| cluster.crash(id, 0, Index(0)));
        for id in if others_elect { 2..=2 } else { 1..=3 } {
            cluster.on(id, |raft| raft.doubt_tail(TornTail { committed: (last + 5, term), ..TornTail::default() }));
        }
        cluster.run(40);
        assert!(cluster.leader().is_some());
        assert_eq!(cluster.member(2).raft.doubt(), Doubt::Abandoned(last));
    }
}

#[test]
fn a_member_without_its_vote_follows_nobody_until_it_knows_the_term_of_every_voter() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.doubt_tail(WITHOUT_VOTE);
    let mut answers = |kind, from, term| {
        let reject = kind == MessageKind::PreVoteResp;
        raft.step(Message { index: Index(9), log_term: Term(4), reject, ..message(kind, from, 1, term) }).unwrap();
        take_all(&mut raft).iter().any(|response| !response.reject)
    };

    assert!(!answers(MessageKind::PreVoteResp, 2, 2));
    assert!(!answers(MessageKind::Heartbeat, 2, 2), "it may have helped to replace this leader");
    assert!(!answers(MessageKind::PreVoteResp, 3, 3));
    assert!(!answers(MessageKind::Vote, 2, 3), "it may have voted for member 3 in this term");
    assert!(answers(MessageKind::Vote, 2, 5));
}

#[test]
fn a_member_without_its_vote_refuses_a_pre_vote_and_tells_its_term() {
    let mut raft = standalone(1, 3, HardState { term: Term(2), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.doubt_tail(WITHOUT_VOTE);
    raft.step(Message { index: Index(9), log_term: Term(2), ..message(MessageKind::PreVote, 2, 1, 3) }).unwrap();

    let responses: Vec<_> = take_all(&mut raft).iter().map(|it| (it.kind, it.term, it.reject)).collect();
    assert_eq!(responses, [(MessageKind::PreVoteResp, Term(2), true)]);
}

#[test]
fn an_operator_can_free_a_member_without_its_vote_whose_voters_were_all_replaced() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.doubt_tail(WITHOUT_VOTE);
    raft.accept_loss();
    raft.tick();
    assert_eq!(raft.doubt(), Doubt::Waiting);

    raft.step(message(MessageKind::Heartbeat, 7, 1, 5)).unwrap();
    raft.tick();
    raft.step(message(MessageKind::Heartbeat, 7, 1, 5)).unwrap();
    assert_eq!((raft.doubt(), raft.leader_id()), (Doubt::Abandoned(Index(1)), MemberId(7)));
}

#[test]
fn an_accepted_loss_allows_no_second_vote_in_a_term_that_was_heard_of() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.doubt_tail(WITHOUT_VOTE);
    raft.step(Message { reject: true, ..message(MessageKind::PreVoteResp, 2, 1, 3) }).unwrap();
    raft.accept_loss();
    raft.tick();
    assert_eq!(raft.doubt(), Doubt::Abandoned(Index(1)));
    take_all(&mut raft);

    for (term, is_refused) in [(3, true), (4, false)] {
        raft.step(Message { index: Index(1), log_term: Term(1), ..message(MessageKind::Vote, 2, 1, term) }).unwrap();
        assert_eq!(take_all(&mut raft)[0].reject, is_refused, "term {term}");
    }
}

#[test]
fn a_request_for_a_pre_vote_shows_only_a_durable_term() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.step(Message { reject: true, ..message(MessageKind::PreVoteResp, 2, 1, 2) }).unwrap();
    raft.campaign();

    let mut output = Output::default();
    raft.take(&mut output);
    assert!(output.messages.is_empty(), "after a crash, it would take entries of term 1 again");

    raft.appended(output.appends[0].mark);
    assert_eq!(take_all(&mut raft).iter().filter(|message| message.kind == MessageKind::PreVote).count(), 2);
}

#[test]
fn a_voter_that_may_still_receive_an_entry_of_the_term_in_doubt_has_not_been_heard() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
    raft.doubt_tail(TornTail::default());
    let mut is_granted = |kind, from, term| {
        raft.step(Message { index: Index(1), log_term: Term(1), ..message(kind, from, 1, term) }).unwrap();
        take_all(&mut raft).iter().any(|response| !response.reject)
    };

    assert!(!is_granted(MessageKind::PreVote, 2, 2));
    assert!(!is_granted(MessageKind::Vote, 3, 2), "member 2 was still in term 1");
    assert!(is_granted(MessageKind::PreVote, 2, 3));
    assert!(is_granted(MessageKind::Vote, 3, 2));
}

/// Member 1 has led and stepped down, because the last member is dead, and member 2 was down. That one returns in
/// doubt.
fn after_power_loss_of_follower(size: u64, before_return: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect(1);
    (size / 2 + 2..=size).for_each(|id| cluster.isolate(id));
    cluster.propose(1, "kept").unwrap();
    cluster.settle();

    cluster.isolate(2);
    cluster.propose(1, "unacknowledged").unwrap();
    cluster.run(40);
    assert_eq!(cluster.leader(), None);
    before_return(&mut cluster);

    cluster.crash(2, 0, Index(0));
    cluster.on(2, |raft| raft.doubt_tail(TornTail::default()));
    cluster.heal();
    (size / 2 + 2..=size).for_each(|id| cluster.isolate(id));
    cluster
}

#[test]
fn the_last_leader_is_elected_at_once_if_it_has_run_all_along() {
    for size in [3, 5] {
        let mut cluster = after_power_loss_of_follower(size, |_| {});
        let led = cluster.status(1).term;

        cluster.run(60);
        assert!(cluster.leader().is_some(), "{size} members");
        assert!(cluster.status(1).term <= led.next().next(), "no terms are skipped");
        assert_eq!(cluster.member(2).raft.doubt(), Doubt::Settled);
        assert_eq!(cluster.commands(2), ["kept", "unacknowledged"]);
    }
}

#[test]
fn the_last_leader_still_counts_after_a_restart_in_a_later_term() {
    let mut cluster = after_power_loss_of_follower(3, |_| {});
    let led = cluster.status(1).term;
    cluster.member(2).disk.hard_state = HardState { term: led.next(), vote: MemberId::NONE, commit: Index(3) };
    cluster.crash(2, 0, Index(0));
    cluster.on(2, |raft| raft.doubt_tail(TornTail { term: Some(led), ..TornTail::default() }));

    cluster.run(60);
    assert_eq!((cluster.member(2).raft.doubt(), cluster.leader()), (Doubt::Settled, Some(1)));
}

#[test]
fn the_last_leader_proves_nothing_after_its_restart_or_a_later_term() {
    let restart: fn(&mut Cluster) = |cluster| cluster.crash(1, 0, Index(0));
    let later_term_of_2: fn(&mut Cluster) = |cluster| cluster.member(2).disk.hard_state.term = Term(9);

    for (size, change) in [(3, restart), (3, later_term_of_2), (5, later_term_of_2)] {
        let mut cluster = after_power_loss_of_follower(size, change);
        cluster.run(100);
        assert_eq!((cluster.member(2).raft.doubt(), cluster.leader()), (Doubt::Waiting, None), "{size} members");
    }
}

#[test]
fn a_leader_with_another_entry_at_the_committed_index_shows_a_loss() {
    for (committed, doubt) in [
        ((2, 2), Doubt::Settled),
        ((2, 1), Doubt::Abandoned(Index(1))),
        ((5, 1), Doubt::Abandoned(Index(1))),
        ((5, 2), Doubt::Waiting),
    ] {
        let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(0) }, &[1]);
        raft.doubt_tail(TornTail { committed: (Index(committed.0), Term(committed.1)), ..TornTail::default() });

        let entries = vec![Entry { index: Index(2), term: Term(2), kind: EntryKind::Normal, data: "new".into() }];
        let append = Message { index: Index(1), log_term: Term(1), ..message(MessageKind::App, 2, 1, 2) };
        raft.step(Message { entries, ..append }).unwrap();
        take_all(&mut raft);
        raft.step(Message { commit: Index(2), ..message(MessageKind::Heartbeat, 2, 1, 2) }).unwrap();
        assert_eq!(raft.doubt(), doubt, "{committed:?}");
    }
}

#[test]
fn the_hash_for_a_model_checker_covers_the_progress_of_peers() {
    let hasher = std::hash::RandomState::new();
    let hash = |raft: &Raft| std::hash::BuildHasher::hash_one(&hasher, raft);
    let mut cluster = Cluster::with(3, |_| {});
    cluster.elect(1);
    let mut raft = cluster.member(1).raft.clone();
    assert_eq!(hash(&raft), hash(&cluster.member(1).raft));

    let before = hash(&raft);
    raft.report_unreachable(MemberId(2));
    assert_ne!(hash(&raft), before, "only the progress of a peer differs");
}

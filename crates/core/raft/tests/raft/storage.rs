//! Slow disks: what must wait for durability, and what survives a crash.

use crate::cluster::*;
use raft::MessageKind::*;
use raft::*;

fn take(raft: &mut Raft) -> Output {
    let mut out = Output::default();
    raft.take(&mut out);
    out
}

/// An append message for member 1 with these entries after `(index, log_term)`.
fn append(from: u64, term: u64, index: u64, log_term: u64, entries: Vec<Entry>) -> Message {
    Message { index: Index(index), log_term: Term(log_term), entries, ..message(App, from, 1, term) }
}

#[test]
fn the_leader_sends_and_writes_in_parallel() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.member(1).hold_log = true;
    cluster.propose(1, "a").unwrap();
    assert_eq!(cluster.members[&1].waiting.len(), 1);
    assert_eq!(cluster.network.iter().filter(|m| m.kind == App && m.entries.len() == 1).count(), 2);
}

#[test]
fn followers_can_commit_an_entry_but_the_leader_applies_it_only_when_durable() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.member(1).hold_log = true;
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    let status = cluster.status(1);
    assert_eq!(status.commit, status.last, "two followers are a quorum");
    assert!(status.durable < status.last);
    assert_eq!(cluster.commands(2), ["a"]);
    assert!(cluster.commands(1).is_empty());
    cluster.member(1).hold_log = false;
    cluster.settle();
    assert_eq!(cluster.commands(1), ["a"]);
}

#[test]
fn the_leaders_own_copy_counts_when_it_is_durable() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.member(1).hold_log = true;
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    assert_eq!(cluster.status(1).commit, cluster.status(1).last - 1, "durable on one follower, but not on the leader");
    cluster.member(1).hold_log = false;
    cluster.settle();
    assert_eq!(cluster.commands(2), ["a"]);
}

#[test]
fn acknowledgements_wait_for_the_write_that_holds_their_entries() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    raft.step(append(2, 1, 1, 1, vec![entry(2, 1, "a")])).unwrap();
    let first = take(&mut raft);
    assert!(first.messages.is_empty() && first.appends[0].must_sync);
    raft.step(append(2, 1, 2, 1, vec![entry(3, 1, "b")])).unwrap();
    let second = take(&mut raft);
    // Duplicate entries need no write, but their acknowledgement still waits for the write in flight.
    raft.step(append(2, 1, 2, 1, vec![entry(3, 1, "b")])).unwrap();
    assert!(!raft.has_work() || take(&mut raft).is_empty());
    raft.appended(first.appends[0].mark);
    let messages = take(&mut raft).messages;
    assert_eq!(messages.iter().map(|m| m.index).collect::<Vec<_>>(), [Index(2)]);
    raft.appended(second.appends[0].mark);
    let messages = take(&mut raft).messages;
    assert_eq!(messages.iter().map(|m| m.index).collect::<Vec<_>>(), [3, 3].map(Index));
    // With no write in flight, the response is sent immediately.
    raft.step(append(2, 1, 2, 1, vec![])).unwrap();
    assert_eq!(take(&mut raft).messages.len(), 1);
}

#[test]
fn marks_may_be_skipped_repeated_and_late() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    let mut marks = Vec::new();
    for index in 2..6 {
        raft.step(append(2, 1, index - 1, 1, vec![entry(index, 1, "a")])).unwrap();
        marks.push(take(&mut raft).appends[0].mark);
    }
    raft.appended(marks[2]);
    assert_eq!(raft.status().durable, Index(4));
    assert_eq!(take(&mut raft).messages.len(), 3);
    raft.appended(marks[0]);
    raft.appended(marks[2]);
    assert_eq!((raft.status().durable, raft.has_work()), (Index(4), false));
    raft.appended(marks[3]);
    assert_eq!(raft.status().durable, Index(5));
}

#[test]
#[should_panic(expected = "never given")]
fn a_mark_that_was_never_given_is_noticed() {
    let mut raft = standalone(1, 3, HardState::default(), &[]);
    raft.appended(AppendMark { sequence: 1, index: Index(0), term: Term(0) });
}

/// The ABA problem of etcd's raft: entries are written, overwritten and written again, with all three writes in flight.
/// The first acknowledgement must not make them durable, because the second write will remove them.
#[test]
fn entries_replaced_and_brought_back_are_durable_only_after_the_last_write() {
    let mut raft = standalone(1, 5, HardState { term: Term(1), ..HardState::default() }, &[1]);
    let ours = vec![entry(2, 1, "a"), entry(3, 1, "b")];
    raft.step(append(2, 1, 1, 1, ours.clone())).unwrap();
    let first = take(&mut raft).appends[0].mark;
    raft.step(append(3, 2, 1, 1, vec![entry(2, 2, "x"), entry(3, 2, "y")])).unwrap();
    let second = take(&mut raft);
    assert_eq!(second.appends[0].entries[0].index, Index(2));
    let again = Message { commit: Index(3), ..append(2, 3, 1, 1, ours) };
    raft.step(again).unwrap();
    let out = take(&mut raft);
    assert_eq!(
        out.committed.last().map(|e| e.index),
        Some(Index(1)),
        "entries that a write may remove are not applied"
    );
    let third = out.appends[0].mark;
    assert_eq!(raft.term_of(Index(3)), Some(Term(1)));
    raft.appended(first);
    assert_eq!(raft.status().durable, Index(1));
    assert!(take(&mut raft).committed.is_empty());
    raft.appended(second.appends[0].mark);
    assert_eq!(raft.status().durable, Index(1));
    raft.appended(third);
    assert_eq!(raft.status().durable, Index(3));
    assert_eq!(take(&mut raft).committed.len(), 2);
}

#[test]
fn a_commit_only_write_is_not_synced_and_delays_no_messages() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1, 1]);
    let beat = Message { commit: Index(2), ..message(Heartbeat, 2, 1, 1) };
    raft.step(beat).unwrap();
    raft.step(append(2, 1, 2, 1, vec![])).unwrap();
    let out = take(&mut raft);
    assert_eq!(out.appends.len(), 1);
    assert!(!out.appends[0].must_sync && out.appends[0].entries.is_empty());
    assert_eq!(out.appends[0].hard_state.unwrap().commit, Index(2));
    assert_eq!(out.messages.len(), 2, "neither the heartbeat's answer nor the acknowledgement waits");
    assert_eq!(out.committed.len(), 2);
}

#[test]
fn a_crash_keeps_what_was_acknowledged() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.propose(1, "kept").unwrap();
    cluster.settle();
    cluster.member(2).hold_log = true;
    cluster.member(3).hold_log = true;
    cluster.propose(1, "lost").unwrap();
    cluster.settle();
    let status = cluster.status(1);
    assert_eq!(status.commit, status.last - 1);
    for id in [1, 2, 3] {
        cluster.member(id).hold_log = false;
        let applied = cluster.members[&id].applied;
        cluster.crash(id, 0, applied);
    }
    cluster.cut.insert((1, 2));
    cluster.cut.insert((1, 3));
    cluster.run(30);
    cluster.heal();
    cluster.run(30);
    assert_eq!(cluster.commands(2), ["kept", "lost"].into_iter().take(cluster.commands(2).len()).collect::<Vec<_>>());
    for id in [1, 2, 3] {
        assert!(cluster.commands(id).starts_with(&["kept".to_string()]));
        assert_eq!(cluster.commands(id), cluster.commands(1));
    }
}

#[test]
fn a_restart_uses_the_highest_commit_and_term_on_disk() {
    // The commit index was not synced, but the Store has applied the entries, so they were committed.
    let hard_state = HardState { term: Term(2), vote: MemberId(3), commit: Index(1) };
    let conf_state = ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), ..ConfState::default() };
    let entries = vec![entry(5, 1, "a"), entry(6, 2, "b"), entry(7, 2, "c")];
    let snapshot = SnapshotMeta { index: Index(4), term: Term(1), conf_state };
    let restored = Restored { hard_state, snapshot, entries, applied: Index(6) };
    let mut raft = Raft::new(config(1), restored.clone());
    let status = raft.status();
    assert_eq!(
        (status.commit, status.applied, status.emitted, status.durable),
        (Index(6), Index(6), Index(6), Index(7))
    );
    assert_eq!((status.term, status.vote, status.first, status.last), (Term(2), MemberId(3), Index(5), Index(7)));
    let out = take(&mut raft);
    assert!(out.committed.is_empty());
    assert_eq!(out.appends[0].hard_state, Some(HardState { term: Term(2), vote: MemberId(3), commit: Index(6) }));
    // The write of term 2 was torn: entries are there, the hard state is not. No vote of term 2 can have been sent.
    let torn = Restored { hard_state: HardState { term: Term(1), vote: MemberId(2), commit: Index(4) }, ..restored };
    let raft = Raft::new(config(1), torn);
    assert_eq!((raft.status().term, raft.status().vote), (Term(2), MemberId::NONE));
}

#[test]
#[should_panic(expected = "committed up to 9, but the log ends at 1")]
fn a_lost_log_is_noticed_at_startup() {
    standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(9) }, &[1]);
}

/// A commit index beyond the log suggests that the disk has lost entries. The message is refused, and the member
/// neither votes nor campaigns until it has them again.
#[test]
fn the_leaders_commit_index_reveals_a_lost_log() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    let lost = Contradiction::CommitBeyondLog { commit: Index(3), last: Index(1) };
    let heartbeat = Message { commit: Index(3), ..message(Heartbeat, 2, 1, 1) };
    assert_eq!(raft.step(heartbeat.clone()), Err(Refused::Contradiction(lost)));
    let error = Refused::Contradiction(lost).to_string();
    assert!(error.contains("the log ends at 1: was it lost or damaged?"), "{error}");
    assert_eq!((raft.status().commit, raft.status().leader), (Index(0), MemberId::NONE));
    for _ in 0..50 {
        raft.tick();
    }
    raft.campaign();
    assert_eq!(raft.status().role, Role::Follower, "it does not campaign");
    take_all(&mut raft);
    raft.step(Message { log_term: Term(1), index: Index(1), ..message(Vote, 3, 1, 2) }).unwrap();
    assert!(take_all(&mut raft).pop().unwrap().reject, "it does not vote");
    // The member receives the entries again.
    raft.step(append(3, 3, 1, 1, vec![entry(2, 1, "x"), entry(3, 1, "x")])).unwrap();
    take_all(&mut raft);
    raft.step(Message { commit: Index(3), ..message(Heartbeat, 3, 1, 3) }).unwrap();
    take_all(&mut raft);
    assert_eq!(raft.status().commit, Index(3));
    raft.step(Message {
        log_term: Term(1),
        index: Index(3),
        context: bytes::Bytes::from_static(CAMPAIGN_TRANSFER),
        ..message(Vote, 2, 1, 4)
    })
    .unwrap();
    assert!(!take_all(&mut raft).pop().unwrap().reject, "it votes again");
}

#[test]
fn a_commit_from_an_unknown_member_does_not_block_campaigns() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    assert!(raft.step(Message { commit: Index(3), ..message(Heartbeat, 9, 1, 1) }).is_err());
    raft.campaign();
    assert_eq!(raft.status().role, Role::PreCandidate);
}

#[test]
fn a_committed_entry_is_never_replaced() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), vote: MemberId::NONE, commit: Index(3) }, &[1, 1, 1]);
    let replaced = |index| Err(Refused::Contradiction(Contradiction::CommittedReplaced { index, commit: Index(3) }));
    let fork = append(2, 6, 1, 1, vec![entry(2, 6, "x"), entry(3, 6, "y"), entry(4, 6, "z")]);
    assert_eq!(raft.step(fork), replaced(Index(2)));
    assert_eq!(raft.step(append(2, 6, 3, 6, vec![entry(4, 6, "z")])), replaced(Index(3)));
    let snapshot = |index, term| {
        let conf_state = ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), ..ConfState::default() };
        let meta = SnapshotMeta { index, term, conf_state };
        Message { snapshot: Some(Snapshot { meta, ..Snapshot::default() }), ..message(Snap, 2, 1, 6) }
    };
    assert_eq!(raft.step(snapshot(Index(3), Term(6))), replaced(Index(3)));
    assert_eq!((raft.status().term, raft.status().last), (Term(1), Index(3)), "nothing has changed");
    assert!(take_all(&mut raft).is_empty());
    let mut later = standalone(1, 3, HardState { term: Term(5), vote: MemberId::NONE, commit: Index(2) }, &[1, 5]);
    let falls = Contradiction::CommittedReplaced { index: Index(9), commit: Index(2) };
    assert_eq!(
        later.step(snapshot(Index(9), Term(4))),
        Err(Refused::Contradiction(falls)),
        "terms never decrease along a log"
    );
    // A duplicate append is still answered with the commit index.
    raft.step(append(2, 6, 1, 1, vec![entry(2, 1, "x")])).unwrap();
    let response = take_all(&mut raft).pop().unwrap();
    assert_eq!(
        (response.kind, response.index, response.reject),
        (AppResp, Index(3), false),
        "the response has the commit index"
    );
}

#[test]
fn a_second_leader_in_a_term_is_refused() {
    let mut raft = standalone(1, 3, HardState { term: Term(2), ..HardState::default() }, &[1]);
    raft.step(message(Heartbeat, 2, 1, 2)).unwrap();
    let two = Contradiction::TwoLeaders { known: MemberId(2), term: Term(2) };
    assert_eq!(raft.step(append(3, 2, 1, 1, vec![])), Err(Refused::Contradiction(two)));
    assert_eq!(raft.status().leader, MemberId(2));
    raft.step(message(Heartbeat, 3, 1, 3)).unwrap();
    assert_eq!(raft.status().leader, MemberId(3), "a later term may have another leader");
}

/// An invalid configuration would break the next change.
#[test]
fn a_snapshot_with_an_impossible_configuration_is_refused() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    let good =
        ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), learners: vec![MemberId(4)], ..ConfState::default() };
    let with = |change: fn(&mut ConfState)| {
        let mut conf_state = good.clone();
        change(&mut conf_state);
        let meta = SnapshotMeta { index: Index(9), term: Term(1), conf_state };
        Message { snapshot: Some(Snapshot { meta, ..Snapshot::default() }), ..message(Snap, 2, 1, 1) }
    };
    for bad in [
        with(|state| state.voters.clear()),
        with(|state| state.learners.push(MemberId(2))),
        with(|state| state.voters.push(MemberId::NONE)),
        with(|state| state.learners_next.push(MemberId(5))),
        with(|state| state.auto_leave = true),
    ] {
        assert_eq!(raft.step(bad.clone()), Err(Refused::Malformed), "{bad:?}");
    }
    raft.step(with(|_| {})).unwrap();
    assert_eq!(raft.status().commit, Index(9));
}

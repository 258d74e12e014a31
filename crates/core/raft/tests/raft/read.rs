//! Linearizable reads: a response proves that its sender was the leader after the request.

use crate::cluster::*;
use bytes::Bytes;
use raft::MessageKind::*;
use raft::*;

pub fn answered(cluster: &Cluster, id: u64, context: &Bytes) -> Option<Index> {
    let read = cluster.members[&id].reads.iter().find(|read| read.context == *context);
    read.map(|read| read.index)
}

#[test]
fn leader_and_followers_read_what_is_committed() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    for id in cluster.ids() {
        let context = cluster.read(id).unwrap();
        assert_eq!(answered(&cluster, id, &context), None);
        cluster.settle();
        assert_eq!(answered(&cluster, id, &context), Some(Index(5)));
    }
}

#[test]
fn one_heartbeat_round_serves_all_waiting_reads() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.settle();
    let raft = &mut cluster.member(1).raft;
    for number in 0..100u64 {
        raft.read(Bytes::copy_from_slice(&number.to_be_bytes())).unwrap();
    }
    let mut out = Output::default();
    raft.take(&mut out);
    assert_eq!(out.messages.len(), 2);
    assert!(out.messages.iter().all(|m| m.kind == Heartbeat && m.context[..] == 100u64.to_le_bytes()));
    let response = Message { context: out.messages[0].context.clone(), ..message(HeartbeatResp, 2, 1, 2) };
    raft.step(response).unwrap();
    let mut out = Output::default();
    raft.take(&mut out);
    assert_eq!(out.reads.len(), 100);
}

#[test]
fn a_deposed_leader_answers_nothing() {
    let mut cluster = Cluster::with(3, |config| config.check_quorum = false);
    cluster.elect(1);
    cluster.isolate(1);
    cluster.run(40);
    let leader = cluster.leader().unwrap();
    assert_ne!(leader, 1);
    cluster.propose(leader, "new").unwrap();
    cluster.settle();
    let context = cluster.read(1).unwrap();
    cluster.run(5);
    assert_eq!(answered(&cluster, 1, &context), None);
    cluster.heal();
    cluster.run(5);
    assert_eq!(answered(&cluster, 1, &context), None, "the read is lost with the leadership");
}

/// etcd issue 20418: a response to an earlier heartbeat arrives after another member has become the leader.
#[test]
fn a_late_answer_never_confirms_a_newer_read() {
    let mut cluster = Cluster::with(3, |config| config.check_quorum = false);
    cluster.elect(1);
    let first = cluster.read(1).unwrap();
    // The heartbeats arrive, but the responses are delayed.
    let beats = cluster.network.len();
    for _ in 0..beats {
        cluster.deliver(0);
    }
    let late: Vec<Message> = cluster.network.drain(..).collect();
    assert_eq!(late.iter().map(|m| m.kind).collect::<Vec<_>>(), [HeartbeatResp; 2]);
    // Another leader commits something.
    cluster.isolate(1);
    cluster.run(40);
    let leader = cluster.leader().unwrap();
    cluster.propose(leader, "new").unwrap();
    cluster.settle();
    // The old leader gets a second read. Then the delayed responses arrive, twice.
    let second = cluster.read(1).unwrap();
    cluster.network.clear();
    for response in late.iter().chain(&late) {
        cluster.on(1, |raft| raft.step(response.clone())).unwrap();
    }
    assert!(answered(&cluster, 1, &first).is_some(), "the first read was requested before the leader changed");
    assert_eq!(answered(&cluster, 1, &second), None);
}

#[test]
fn answers_of_another_term_confirm_nothing() {
    let mut raft = standalone(1, 3, HardState { term: Term(1), ..HardState::default() }, &[1]);
    let lead = |raft: &mut Raft, term| {
        raft.campaign();
        raft.step(message(PreVoteResp, 2, 1, term)).unwrap();
        take_all(raft);
        raft.step(message(VoteResp, 2, 1, term)).unwrap();
        take_all(raft);
        let last = raft.status().last;
        raft.step(Message { index: last, ..message(AppResp, 2, 1, term) }).unwrap();
        take_all(raft);
        assert_eq!((raft.status().role, raft.status().commit), (Role::Leader, last));
    };
    lead(&mut raft, 2);
    raft.read(Bytes::from_static(b"one")).unwrap();
    let context = take_all(&mut raft)[0].context.clone();
    raft.step(message(Heartbeat, 3, 1, 3)).unwrap();
    take_all(&mut raft);
    lead(&mut raft, 4);
    raft.read(Bytes::from_static(b"two")).unwrap();
    assert_eq!(take_all(&mut raft)[0].context, context, "positions restart in each leadership");
    raft.step(Message { context: context.clone(), ..message(HeartbeatResp, 2, 1, 2) }).unwrap();
    let mut out = Output::default();
    raft.take(&mut out);
    assert!(out.reads.is_empty(), "the answer belongs to term 2");
    raft.step(Message { context, ..message(HeartbeatResp, 2, 1, 4) }).unwrap();
    raft.take(&mut out);
    assert_eq!(out.reads.len(), 1);
}

#[test]
fn a_new_leader_holds_reads_until_it_knows_what_is_committed() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    cluster.isolate(1);
    for id in [2, 3] {
        cluster.on(id, Raft::forget_leader);
        cluster.member(id).hold_log = true;
    }
    cluster.on(2, Raft::campaign);
    for _ in 0..20 {
        // Only the election's writes are let through.
        for id in [2, 3] {
            if cluster.status(2).role != Role::Leader {
                cluster.write_and_ack(id);
            }
        }
        cluster.settle();
    }
    assert_eq!(cluster.status(2).role, Role::Leader);
    let at_leader = cluster.read(2).unwrap();
    let at_follower = cluster.read(3).unwrap();
    cluster.run(3);
    assert_eq!(answered(&cluster, 2, &at_leader), None);
    for id in [2, 3] {
        cluster.member(id).hold_log = false;
    }
    cluster.settle();
    assert_eq!(answered(&cluster, 2, &at_leader), Some(cluster.status(2).last), "held back, not dropped");
    assert_eq!(answered(&cluster, 3, &at_follower), Some(cluster.status(2).last));
}

#[test]
fn a_single_voter_answers_alone_but_not_before_its_first_commit() {
    let mut cluster = Cluster::new(1);
    cluster.member(1).hold_log = true;
    cluster.on(1, Raft::campaign);
    cluster.write_and_ack(1);
    assert_eq!(cluster.status(1).role, Role::Leader);
    let early = cluster.read(1).unwrap();
    cluster.settle();
    // The commit index on disk may be lower than what clients saw before a crash.
    assert_eq!(answered(&cluster, 1, &early), None);
    cluster.member(1).hold_log = false;
    cluster.settle();
    assert_eq!(answered(&cluster, 1, &early), Some(Index(2)));
    let context = cluster.read(1).unwrap();
    assert_eq!(answered(&cluster, 1, &context), Some(Index(2)));
}

#[test]
fn a_removed_leader_does_not_answer_for_the_only_voter_left() {
    let mut cluster = Cluster::new(2);
    cluster.elect(1);
    cluster.change(1, &ConfChange::simple(ChangeKind::Remove, MemberId(1)));
    cluster.settle();
    assert_eq!(cluster.status(1).voters, [MemberId(2)]);
    cluster.isolate(1);
    let context = cluster.read(1).unwrap();
    cluster.run(3);
    assert_eq!(answered(&cluster, 1, &context), None);
    assert_eq!(cluster.status(1).voters, [MemberId(2)]);
}

#[test]
fn reads_that_wait_for_a_removed_member_are_answered() {
    let mut cluster = Cluster::new(2);
    cluster.elect(1);
    cluster.change(1, &ConfChange::simple(ChangeKind::Remove, MemberId(2)));
    // Both members commit the change. Before it is applied, a read is requested and its heartbeat is lost.
    cluster.member(1).hold_store = true;
    cluster.settle();
    let context = cluster.read(1).unwrap();
    cluster.network.clear();
    assert_eq!(answered(&cluster, 1, &context), None);
    cluster.member(1).hold_store = false;
    cluster.settle();
    assert_eq!(cluster.status(1).voters, [MemberId(1)]);
    assert!(answered(&cluster, 1, &context).is_some());
}

#[test]
fn a_learner_reads_through_the_leader() {
    let mut cluster = Cluster::new(3);
    cluster.add_empty(4);
    cluster.elect(1);
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.settle();
    cluster.run(2);
    let context = cluster.read(4).unwrap();
    cluster.settle();
    assert_eq!(answered(&cluster, 4, &context), Some(cluster.status(1).commit));
}

#[test]
fn a_round_spares_the_learners_that_do_not_ask() {
    let mut cluster = Cluster::new(3);
    cluster.add_empty(4);
    cluster.elect(1);
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.settle();

    let raft = &mut cluster.member(1).raft;
    raft.read(Bytes::from_static(b"x")).unwrap();
    let mut out = Output::default();
    raft.take(&mut out);
    assert_eq!(out.messages.iter().map(|it| (it.kind, it.to.0)).collect::<Vec<_>>(), [(Heartbeat, 2), (Heartbeat, 3)]);
}

#[test]
#[should_panic(expected = "never be used again")]
fn a_context_is_used_once() {
    let mut cluster = Cluster::new(1);
    cluster.elect(1);
    let raft = &mut cluster.member(1).raft;
    let _ = raft.read(Bytes::from_static(b"x"));
    let _ = raft.read(Bytes::from_static(b"x"));
}

#[test]
fn forwarded_reads_use_etcds_format() {
    let mut cluster = Cluster::new(5);
    cluster.elect(1);
    let context = cluster.read(2).unwrap();
    let request = cluster.network[0].clone();
    assert_eq!((request.kind, request.from, request.to, request.term), (ReadIndex, MemberId(2), MemberId(1), Term(0)));
    assert_eq!(request.entries[0].data, context);
    cluster.deliver(0);
    let beat = cluster.network[0].clone();
    assert_eq!((beat.kind, &beat.context[..]), (Heartbeat, &1u64.to_le_bytes()[..]));
    cluster.settle();
    assert!(answered(&cluster, 2, &context).is_some());
}

//! A leader needs no heartbeat for a read if it is a quorum together with the member that asks.

use crate::cluster::*;
use crate::read::answered;
use raft::MessageKind::*;
use raft::*;

fn led_by_first(size: u64) -> Cluster {
    let mut cluster = Cluster::with(size, |config| config.check_quorum = false);
    cluster.elect(1);
    cluster
}

/// Delivers the request of a read at `id`, and returns the kinds of the messages that the leader sends for it.
fn reaction(cluster: &mut Cluster, id: u64) -> Vec<MessageKind> {
    assert!(cluster.network.is_empty());
    cluster.read(id).unwrap();
    cluster.deliver(0);

    let mut kinds: Vec<MessageKind> = cluster.network.iter().map(|message| message.kind).collect();
    kinds.dedup();
    cluster.settle();
    kinds
}

fn is_confirmed_by(cluster: &Cluster, leader: u64, id: u64) -> bool {
    let forwarder = Forwarder { id: MemberId(id), term: cluster.status(id).term };
    cluster.members[&leader].raft.is_confirmed_by(forwarder)
}

#[test]
fn only_among_two_or_three_voters_does_a_follower_need_no_round() {
    for size in 2..=7 {
        let mut cluster = led_by_first(size);
        let is_quorum = size <= 3;

        assert_eq!(reaction(&mut cluster, 2), [if is_quorum { ReadIndexResp } else { Heartbeat }], "{size}");
        assert_eq!(cluster.members[&2].reads.len(), 1, "{size}");
        assert_eq!(is_confirmed_by(&cluster, 1, 2), is_quorum, "{size}");
    }
}

#[test]
fn a_learner_that_asks_does_not_count() {
    let mut cluster = led_by_first(3);
    cluster.add_empty(4);
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.settle();
    cluster.run(2);

    assert_eq!(reaction(&mut cluster, 4), [Heartbeat]);
    assert!(!is_confirmed_by(&cluster, 1, 4));
    assert_eq!(reaction(&mut cluster, 3), [ReadIndexResp]);
}

#[test]
fn a_joint_configuration_needs_a_quorum_of_both_halves() {
    let mut cluster = led_by_first(3);
    cluster.add_empty(4);
    let changes = vec![(ChangeKind::AddVoter, MemberId(4)), (ChangeKind::Remove, MemberId(3))];
    cluster.change(1, &ConfChange { transition: Transition::JointExplicit, changes });
    cluster.settle();
    cluster.run(2);

    for (id, expected) in [(2, ReadIndexResp), (3, Heartbeat), (4, Heartbeat)] {
        assert_eq!(reaction(&mut cluster, id), [expected], "{id}");
    }
}

#[test]
fn a_request_that_is_relayed_back_to_its_sender_takes_a_round() {
    let mut cluster = led_by_first(3);
    let context = cluster.read(2).unwrap();
    let request = cluster.network.pop_front().unwrap();
    cluster.on(1, |raft| raft.transfer_leader(MemberId(2)));
    cluster.settle();
    assert_eq!(cluster.leader(), Some(2));

    cluster.network.push_back(request);
    cluster.deliver(0);
    assert_eq!((cluster.network[0].kind, cluster.network[0].from.0, cluster.network[0].to.0), (ReadIndex, 2, 2));
    cluster.deliver(0);
    assert_eq!(answered(&cluster, 2, &context), None);

    cluster.settle();
    assert!(answered(&cluster, 2, &context).is_some());
}

#[test]
fn a_member_that_has_voted_since_discards_the_answer_of_a_deposed_leader() {
    let mut cluster = led_by_first(3);
    let context = cluster.read(2).unwrap();
    let request = cluster.network.pop_front().unwrap();
    cluster.isolate(1);
    cluster.on(2, Raft::forget_leader);
    cluster.on(3, Raft::campaign);
    cluster.settle();
    assert_eq!((cluster.status(1).role, cluster.status(3).role), (Role::Leader, Role::Leader));

    cluster.heal();
    cluster.on(1, |raft| raft.step(request)).unwrap();
    assert_eq!(cluster.network[0].kind, ReadIndexResp);
    cluster.deliver(0);

    assert_eq!(answered(&cluster, 2, &context), None);
    assert!(!is_confirmed_by(&cluster, 1, 2), "its term is not that leader's");
}

#[test]
fn a_request_confirms_no_other_read_and_keeps_no_leader_in_office() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.read(2).unwrap();
    let request = cluster.network.pop_front().unwrap();
    cluster.isolate(1);
    let own = cluster.read(1).unwrap();

    for _ in 0..30 {
        let _refused_once_it_has_stepped_down = cluster.on(1, |raft| raft.step(request.clone()));
        cluster.on(1, Raft::tick);
    }

    assert_eq!(answered(&cluster, 1, &own), None);
    assert_ne!(cluster.status(1).role, Role::Leader);
}

#[test]
fn a_deferred_commit_index_goes_with_the_answer() {
    let mut cluster = Cluster::with(3, |config| config.lazy_commits = true);
    for id in [2, 3] {
        cluster.on(id, |raft| raft.allow_late_commits(true));
    }
    cluster.elect(1);
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    assert!(cluster.commands(2).is_empty());

    assert_eq!(reaction(&mut cluster, 2), [ReadIndexResp, Heartbeat]);
    assert_eq!(cluster.commands(2), ["a"]);
    assert!(cluster.commands(3).is_empty(), "the other follower's index stays deferred");
    assert_eq!(reaction(&mut cluster, 2), [ReadIndexResp], "the index is sent once");
}

#[test]
fn a_follower_that_has_missed_messages_gets_its_index_without_a_tick() {
    let loses_entry = |message: &Message| message.to == MemberId(2);
    let loses_commit = |message: &Message| message.to == MemberId(2) && message.entries.is_empty();

    for is_lost in [loses_entry, loses_commit] {
        let mut cluster = led_by_first(3);
        cluster.propose(1, "a").unwrap();
        for _ in 0..100 {
            [1, 2, 3].into_iter().for_each(|id| _ = cluster.write_and_ack(id));
            cluster.network.retain(|message| !is_lost(message));
            if !cluster.network.is_empty() {
                cluster.deliver(0);
            }
        }
        cluster.settle();
        assert_eq!([1, 2].map(|id| cluster.commands(id).len()), [1, 0]);

        let context = cluster.read(2).unwrap();
        cluster.settle();
        assert_eq!(answered(&cluster, 2, &context), Some(cluster.status(1).commit));
        assert_eq!(cluster.commands(2), ["a"]);
    }
}

#[test]
fn a_follower_whose_acknowledgement_is_on_its_way_gets_its_index_at_once() {
    let mut cluster = Cluster::with(3, |config| config.lazy_commits = true);
    cluster.on(2, |raft| raft.allow_late_commits(true));
    cluster.elect(1);
    cluster.member(2).hold_log = true;
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    assert!(cluster.status(2).commit < cluster.status(1).commit);

    assert_eq!(reaction(&mut cluster, 2), [ReadIndexResp, Heartbeat, App]);
    assert_eq!(cluster.status(2).commit, cluster.status(1).commit);
}

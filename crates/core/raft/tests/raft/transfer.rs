//! Leadership transfers.

use crate::cluster::*;
use raft::*;

const TRANSFERRING: Result<(), ProposeError> = Err(ProposeError::Dropped(DropReason::Transferring));

#[test]
fn an_up_to_date_member_takes_over_at_once() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    take_transcript(&mut cluster);
    cluster.on(1, |raft| raft.transfer_leader(MemberId(3)));
    cluster.settle();
    assert_eq!(cluster.leader(), Some(3));
    assert_eq!(cluster.status(1).leader, MemberId(3));
    let lines = take_transcript(&mut cluster);
    assert_eq!(lines[0], "1->3 TimeoutNow term=2 log=0/0");
    assert!(lines.iter().all(|line| !line.contains("PreVote")), "a transfer skips the pre-vote");
}

#[test]
fn a_follower_forwards_the_request() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.on(2, |raft| raft.transfer_leader(MemberId(3)));
    let request = cluster.network[0].clone();
    assert_eq!((request.kind, request.from, request.to), (MessageKind::TransferLeader, MemberId(3), MemberId(1)));
    cluster.settle();
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn a_lagging_transferee_catches_up_first() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.propose(1, "a").unwrap();
    cluster.settle();
    cluster.heal();
    cluster.on(1, |raft| raft.transfer_leader(MemberId(3)));
    assert_eq!(cluster.propose(1, "b"), TRANSFERRING);
    cluster.run(2);
    assert_eq!(cluster.leader(), Some(3));
    assert_eq!(cluster.commands(3), ["a"]);
}

#[test]
fn a_transfer_has_one_election_timeout() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.on(1, |raft| raft.transfer_leader(MemberId(3)));
    assert_eq!(cluster.status(1).transferee, MemberId(3));
    cluster.run(9);
    assert_eq!(cluster.propose(1, "a"), TRANSFERRING);
    cluster.run(1);
    assert_eq!(cluster.status(1).transferee, MemberId::NONE);
    assert_eq!(cluster.propose(1, "a"), Ok(()));
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn invalid_transferees_are_ignored() {
    let mut cluster = Cluster::new(3);
    cluster.add_empty(4);
    cluster.elect(1);
    cluster.change(1, &ConfChange::simple(ChangeKind::AddLearner, MemberId(4)));
    cluster.settle();
    for target in [1, 4, 9] {
        cluster.on(1, |raft| raft.transfer_leader(MemberId(target)));
        assert_eq!(cluster.status(1).transferee, MemberId::NONE, "{target} is a learner, unknown or the leader itself");
    }
    assert_eq!(cluster.propose(1, "a"), Ok(()));
}

#[test]
fn the_last_request_wins() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.on(1, |raft| raft.transfer_leader(MemberId(3)));
    cluster.on(1, |raft| raft.transfer_leader(MemberId(2)));
    cluster.settle();
    assert_eq!(cluster.leader(), Some(2));
    // A transfer to the leader itself cancels the pending one.
    cluster.on(2, |raft| raft.transfer_leader(MemberId(3)));
    cluster.on(2, |raft| raft.transfer_leader(MemberId(2)));
    assert_eq!(cluster.status(2).transferee, MemberId::NONE);
}

#[test]
fn removing_the_transferee_ends_the_transfer() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.isolate(3);
    cluster.member(1).hold_store = true;
    cluster.change(1, &ConfChange::simple(ChangeKind::Remove, MemberId(3)));
    cluster.settle();
    cluster.on(1, |raft| raft.transfer_leader(MemberId(3)));
    assert_eq!(cluster.status(1).transferee, MemberId(3));
    cluster.member(1).hold_store = false;
    cluster.settle();
    assert_eq!(cluster.status(1).transferee, MemberId::NONE);
    assert_eq!(cluster.propose(1, "a"), Ok(()));
}

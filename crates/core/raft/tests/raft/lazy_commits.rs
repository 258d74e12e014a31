//! A leader delays sending its commit index only to a follower that allows it and has no pending proposal or read.

use crate::cluster::*;
use raft::*;

/// Three members, of which the first leads. Both followers allow late commits.
fn lazy_cluster() -> Cluster {
    let mut cluster = Cluster::with(3, |config| config.lazy_commits = true);
    for id in [2, 3] {
        cluster.on(id, |raft| raft.allow_late_commits(true));
    }
    cluster.elect(1);
    cluster
}

/// Proposes a command at member `id`. Returns the members that apply it without a tick or a flush.
fn applying(cluster: &mut Cluster, id: u64, command: &str) -> Vec<u64> {
    cluster.propose(id, command).unwrap();
    cluster.settle();
    cluster.ids().into_iter().filter(|id| cluster.commands(*id).iter().any(|it| it == command)).collect()
}

#[test]
fn a_deferred_commit_goes_with_the_next_entries_or_a_flush() {
    let mut cluster = lazy_cluster();
    assert_eq!(applying(&mut cluster, 1, "a"), [1]);
    assert_eq!(applying(&mut cluster, 1, "b"), [1]);
    assert_eq!(cluster.commands(2), ["a"]);
    assert!(cluster.on(1, |raft| raft.has_deferred_commits()));

    cluster.on(1, Raft::flush_commits);
    cluster.settle();
    assert_eq!(cluster.commands(2), ["a", "b"]);
    assert!(!cluster.on(1, |raft| raft.has_deferred_commits()));
}

#[test]
fn a_new_watcher_gets_the_next_commit_at_once() {
    let mut cluster = lazy_cluster();
    assert_eq!(applying(&mut cluster, 1, "a"), [1]);

    // The quorum is complete before member 3 responds.
    cluster.on(3, |raft| raft.allow_late_commits(false));
    assert_eq!(applying(&mut cluster, 1, "b"), [1, 3]);

    cluster.on(3, |raft| raft.allow_late_commits(true));
    assert_eq!(applying(&mut cluster, 1, "c"), [1, 3], "the leader hears of it after this commit");
    assert_eq!(applying(&mut cluster, 1, "d"), [1]);
}

#[test]
fn members_that_respond_like_etcd_get_each_commit_at_once() {
    let mut cluster = Cluster::with(3, |config| config.lazy_commits = true);
    cluster.elect(1);
    assert_eq!(applying(&mut cluster, 1, "a"), [1, 2, 3]);
}

#[test]
fn the_member_that_forwarded_a_proposal_gets_its_commit_at_once() {
    assert_eq!(applying(&mut lazy_cluster(), 2, "a"), [1, 2]);
}

#[test]
fn a_member_whose_read_overtakes_its_acknowledgement_gets_the_commit_at_once() {
    let mut cluster = lazy_cluster();
    cluster.member(3).hold_log = true;
    assert_eq!(applying(&mut cluster, 1, "a"), [1]);

    cluster.read(3).unwrap();
    cluster.member(3).hold_log = false;
    cluster.settle();
    assert_eq!(cluster.commands(3), ["a"]);
}

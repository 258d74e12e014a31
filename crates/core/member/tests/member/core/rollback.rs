//! A follower that returns with an older state than it has acknowledged.

use super::harness::*;
use member::core::{Input, Rollback};
use member::ids::{Index, MemberId, Term};
use raft::{ConfState, Entry, HardState, Message, MessageKind, Restored, Role, SnapshotMeta};

/// Member 1 leads, and all members have acknowledged two entries.
fn written() -> Cluster {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(1).propose(1);
    cluster.ticks(2);
    cluster
}

fn heartbeat(term: u64, commit: u64) -> Input {
    Input::Message(Message {
        from: MemberId(1),
        term: Term(term),
        commit: Index(commit),
        ..Message::new(MessageKind::Heartbeat, MemberId(3))
    })
}

#[test]
fn the_first_heartbeat_reveals_it_even_if_the_leader_joined_after_the_image() {
    for voters in [[1, 2, 3], [9, 2, 3]] {
        let mut cluster = written();
        cluster.nodes.insert(3, Node::new(3, &voters));
        cluster.ticks(1);
        assert_eq!(cluster.at(3).core.rollback(), Some(Rollback { term: Term(1), index: Index(2) }));
    }
}

#[test]
fn entries_that_the_leader_has_overwritten_are_not_committed() {
    let conf_state = ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), ..ConfState::default() };
    let image = Restored {
        hard_state: HardState { term: Term(1), vote: MemberId(3), commit: Index(0) },
        snapshot: SnapshotMeta { conf_state, ..SnapshotMeta::default() },
        entries: (1..=5).map(|index| Entry { term: Term(1), index: Index(index), ..Entry::default() }).collect(),
        applied: Index(0),
    };
    let mut node = Node::restored(3, image);
    let append = Message {
        from: MemberId(1),
        term: Term(2),
        index: Index(3),
        log_term: Term(2),
        ..Message::new(MessageKind::App, MemberId(3))
    };
    node.step(Input::Message(append));
    node.step(heartbeat(2, 3));
    assert_eq!(node.core.rollback(), Some(Rollback { term: Term(2), index: Index(3) }));
    assert_eq!(node.applied, []);
}

#[test]
fn a_running_member_needs_an_election_timeout_of_evidence() {
    let mut cluster = written();
    for _ in 0..30 {
        cluster.at(3).step(heartbeat(1, 99));
        cluster.ticks(1);
    }
    for _ in 0..=config(3).raft.election_ticks {
        assert_eq!(cluster.at(3).core.rollback(), None);
        cluster.at(3).step(heartbeat(1, 99));
        cluster.at(3).ticks(1);
    }
    assert_eq!(cluster.at(3).core.rollback(), Some(Rollback { term: Term(1), index: Index(99) }));
}

#[test]
fn under_a_new_leader_the_member_catches_up() {
    let mut cluster = written();
    cluster.isolate(3);
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.ticks(2);
    cluster.nodes.insert(3, Node::new(3, &[1, 2, 3]));
    cluster.heal();
    cluster.ticks(3);
    assert_eq!(cluster.at(3).core.rollback(), None);
    assert_eq!(cluster.at(3).commands(), ["proposal 1"]);
}

/// An older build does not halt. It ignores heartbeats and rejects appends, as the node does here.
#[test]
fn the_leader_does_not_count_a_member_that_keeps_running() {
    let mut cluster = written();
    cluster.nodes.insert(3, Node::new(3, &[1, 2, 3]));
    let write = |cluster: &mut Cluster, ids: std::ops::Range<u64>| {
        for id in ids {
            cluster.at(1).propose(id);
            cluster.ticks(1);
        }
    };
    write(&mut cluster, 2..30);
    assert_eq!(cluster.at(1).core.status().silent_peers, [MemberId(3)]);
    cluster.isolate(2);
    write(&mut cluster, 30..60);
    assert_ne!(cluster.at(1).role(), Role::Leader, "it has no quorum");
}

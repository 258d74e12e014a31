//! Proposals that are in flight when the leader is lost: docs/decisions/010-lost-leaders.md.

use super::harness::*;
use member::core::Input;
use member::ids::{MemberId, Term};
use raft::{Message, MessageKind, Role};

#[test]
fn proposals_sent_to_a_dead_leader_are_superseded() {
    let mut cluster = Cluster::with_leader(3);
    cluster.cut.push((2, 1));
    cluster.at(2).propose(1);
    cluster.deliver();
    cluster.isolate(1);
    cluster.at(2).propose(2);
    cluster.ticks(1);
    assert_eq!(cluster.at(2).superseded, [0; 0], "nothing of a later term has been applied");
    cluster.elect_another(1);
    cluster.ticks(1);
    assert_eq!(cluster.at(2).superseded, [1, 2]);
    assert_eq!(cluster.at(2).rejected, []);
}

#[test]
fn proposals_that_a_dead_leader_replicated_are_not_superseded() {
    let mut cluster = Cluster::with_leader(3);
    // Only member 3 receives the entry, and its acknowledgement is lost.
    cluster.cut.extend([(1, 2), (3, 1)]);
    cluster.at(2).propose(1);
    cluster.deliver();
    cluster.isolate(1);
    cluster.elect_another(1);
    cluster.ticks(2);
    assert_eq!(cluster.at(3).role(), Role::Leader, "the other one lacks an entry");
    assert_eq!(cluster.at(2).commands(), ["proposal 1"]);
    assert_eq!(cluster.at(2).superseded, [0; 0]);
}

#[test]
fn unreplicated_proposals_of_a_deposed_leader_are_superseded() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(1);
    cluster.at(1).propose(1);
    cluster.elect_another(1);
    assert_eq!(cluster.at(1).superseded, [0; 0]);
    cluster.heal();
    cluster.ticks(15);
    assert_eq!(cluster.at(1).superseded, [1]);
}

#[test]
fn a_late_proposal_is_not_appended_by_the_leader_of_another_term() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).propose(1);
    let late = cluster.at(2).sent.pop().expect("it goes to the leader");
    assert_eq!((late.kind, late.log_term), (MessageKind::Prop, cluster.at(1).term()));
    cluster.deliver();
    cluster.isolate(1);
    cluster.elect_another(1);
    cluster.heal();
    cluster.ticks(15);
    let leader = cluster.nodes.values().find(|node| node.role() == Role::Leader).map(|node| node.core.status().id.0);
    for to in [leader.expect("there is a leader"), 1] {
        cluster.at(to).step(Input::Message(Message { to: MemberId(to), ..late.clone() }));
        cluster.deliver();
        cluster.ticks(2);
        assert_eq!(cluster.at(to).commands(), [""; 0]);
    }
}

#[test]
fn proposals_to_a_leader_without_term_binding_are_unbound() {
    let mut node = Node::new(1, &[1, 2, 3]);
    let heartbeat = |term, log_term| Message {
        from: MemberId(2),
        term,
        log_term,
        ..Message::new(MessageKind::Heartbeat, MemberId(1))
    };
    let forwarded = |node: &mut Node| -> Vec<Term> {
        let sent = std::mem::take(&mut node.sent);
        sent.iter().filter(|message| message.kind == MessageKind::Prop).map(|message| message.log_term).collect()
    };
    for term in [5, 6] {
        node.step(Input::Message(heartbeat(Term(term), Term(0))));
        node.propose(term);
        assert_eq!(forwarded(&mut node), [], "a new leader may still announce term binding");
        node.ticks(2);
        assert_eq!(forwarded(&mut node), [Term(0)]);
    }
    node.step(Input::Message(heartbeat(Term(6), Term(6))));
    node.propose(7);
    assert_eq!(forwarded(&mut node), [Term(6)]);
}

#[test]
fn a_fast_election_completes_proposals_and_reads_without_a_tick() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(1);
    cluster.at(2).propose(1);
    cluster.at(2).read(7);
    [2, 3].into_iter().for_each(|id| cluster.at(id).step(Input::Down(MemberId(1))));
    cluster.at(2).propose(2);
    cluster.at(3).propose(3);
    for _ in 0..raft::SUBTICKS_PER_TICK {
        for id in [2, 3] {
            cluster.at(id).step(Input::Subtick);
            cluster.at(id).step(Input::SendCommits);
        }
        cluster.deliver();
    }
    assert_eq!(cluster.at(2).superseded, [1], "the later proposals have waited for the next leader");
    assert_eq!(cluster.at(2).commands().len(), 2);
    assert_eq!(cluster.at(2).reads, [7]);
    assert!(!cluster.at(2).core.needs_subticks());
}

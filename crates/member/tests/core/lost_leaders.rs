//! Proposals that are in flight when the leader is lost: docs/decisions/010-lost-leaders.md.

use crate::desks::*;
use member::core::Input;
use raft::{Message, MessageKind, Role};

#[test]
fn proposals_sent_to_a_dead_leader_are_superseded() {
    let mut office = Office::led(3);
    office.cut.push((2, 1));
    office.at(2).propose(1);
    office.deliver();
    office.isolate(1);
    office.at(2).propose(2);
    office.ticks(1);
    assert_eq!(office.at(2).overtaken, [0; 0], "nothing of a later term has been applied");
    office.elect_another(1);
    office.ticks(1);
    assert_eq!(office.at(2).overtaken, [1, 2]);
    assert_eq!(office.at(2).turned_back, []);
}

#[test]
fn proposals_that_a_dead_leader_replicated_are_not_superseded() {
    let mut office = Office::led(3);
    // Only member 3 receives the entry, and its acknowledgement is lost.
    office.cut.extend([(1, 2), (3, 1)]);
    office.at(2).propose(1);
    office.deliver();
    office.isolate(1);
    office.elect_another(1);
    office.ticks(2);
    assert_eq!(office.at(3).role(), Role::Leader, "the other one lacks an entry");
    assert_eq!(office.at(2).words(), ["proposal 1"]);
    assert_eq!(office.at(2).overtaken, [0; 0]);
}

#[test]
fn unreplicated_proposals_of_a_deposed_leader_are_superseded() {
    let mut office = Office::led(3);
    office.isolate(1);
    office.at(1).propose(1);
    office.elect_another(1);
    assert_eq!(office.at(1).overtaken, [0; 0]);
    office.heal();
    office.ticks(15);
    assert_eq!(office.at(1).overtaken, [1]);
}

#[test]
fn a_late_proposal_is_not_appended_by_the_leader_of_another_term() {
    let mut office = Office::led(3);
    office.at(2).propose(1);
    let late = office.at(2).sent.pop().expect("it goes to the leader");
    assert_eq!((late.kind, late.log_term), (MessageKind::Prop, office.at(1).term()));
    office.deliver();
    office.isolate(1);
    office.elect_another(1);
    office.heal();
    office.ticks(15);
    let leader = office.desks.values().find(|desk| desk.role() == Role::Leader).map(|desk| desk.core.status().id);
    for to in [leader.expect("there is a leader"), 1] {
        office.at(to).step(Input::Message(Message { to, ..late.clone() }));
        office.deliver();
        office.ticks(2);
        assert_eq!(office.at(to).words(), [""; 0]);
    }
}

#[test]
fn proposals_to_a_leader_without_term_binding_are_unbound() {
    let mut desk = Desk::new(1, &[1, 2, 3]);
    let heartbeat = |term, log_term| Message { from: 2, term, log_term, ..Message::new(MessageKind::Heartbeat, 1) };
    let forwarded = |desk: &mut Desk| -> Vec<u64> {
        let sent = std::mem::take(&mut desk.sent);
        sent.iter().filter(|message| message.kind == MessageKind::Prop).map(|message| message.log_term).collect()
    };
    for term in [5, 6] {
        desk.step(Input::Message(heartbeat(term, 0)));
        desk.propose(term);
        assert_eq!(forwarded(&mut desk), [0; 0], "a new leader may still announce term binding");
        desk.ticks(2);
        assert_eq!(forwarded(&mut desk), [0]);
    }
    desk.step(Input::Message(heartbeat(6, 6)));
    desk.propose(7);
    assert_eq!(forwarded(&mut desk), [6]);
}

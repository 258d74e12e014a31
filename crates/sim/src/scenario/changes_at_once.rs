//! Two operators change the members at the same time, each through another member.
//!
//! Raft takes one change at a time. etcd puts an empty entry in the place of a second one, and its client waits until
//! time is up. Here a leader keeps it until the first one is applied.

use super::Story;
use super::setup::busy;
use crate::time::SECOND;
use crate::world::Outcome;

/// How often they ask.
const ROUNDS: u64 = 12;
/// How long each waits at most, while the same member leads.
const PATIENCE: u64 = SECOND;
/// A learner that never starts.
const LEARNER: u64 = 4_711;

/// One asks a follower, the other another follower or the leader: for another peer URL, and for a learner to come or go.
pub fn run(story: Story) -> Outcome {
    let members = if story.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy(story, members);
    let (one, other) = ((leader + 1) % members, (leader + if story.seed % 4 < 2 { 2 } else { 0 }) % members);
    let mut asked = 0;
    for round in 0..ROUNDS {
        world.ask_for_update(one, other);
        world.ask_for_learner(other, LEARNER, round % 2 == 1);
        world.ask_for_update(one, leader);
        asked += 3;
        world.go_on(PATIENCE);
        let (open, accepted, refused) = world.changes_asked();
        assert_eq!(world.leader(), Some(leader), "nothing happens to the leader");
        assert_eq!(open, 0, "{open} of {asked} changes have no answer after {} s", PATIENCE / SECOND);
        assert_eq!(accepted + refused, asked, "each has one answer");
    }
    let (_, accepted, _) = world.changes_asked();
    // The cluster's own operator may have removed the learner before the second of them did.
    assert!(accepted >= asked * 2 / 3, "{accepted} of {asked} changes were accepted");
    world.finish()
}

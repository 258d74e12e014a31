//! Connections break in the middle of messages, and links deliver old messages after a new session has resent them.
//! There is no etcd issue for this.
//!
//! An acknowledgement is valid only for messages of its own session.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// A connection with delayed messages is reset every half second.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 5);
    for round in 0..40 {
        let (from, to) = (round % 5, (round + 1 + round / 5 % 4) % 5);
        // Delay the links, so that many messages are in flight at the reset.
        world.befall(Fault::Clog(from, to, SECOND / 2));
        world.befall(Fault::Clog(to, from, SECOND / 3));
        world.go_on(SECOND / 4);
        world.befall(Fault::Reset(from, to));
        world.go_on(SECOND / 4);
    }
    let outcome = world.finish();
    assert!(outcome.counts.answered > 100, "{outcome:?}");
    outcome
}

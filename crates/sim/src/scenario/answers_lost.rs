//! etcd #14890 and #18424: a client retried an applied request because the response was lost.
//!
//! A client without a response must treat the outcome as unknown.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Links to clients break while requests are in flight.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 3);
    for round in 0..12 {
        world.befall(Fault::ClientsCut(round % 3, SECOND));
        world.go_on(SECOND);
        world.befall(Fault::KillSoon(round % 3, 5));
        world.go_on(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.asked > outcome.counts.answered, "{outcome:?}");
    outcome
}

//! etcd #15220 and #17529: under load, progress notifications overtook the events that they covered, or events arrived
//! out of order.
//!
//! In Quorate both use the same queue, and an assertion guards the order of events.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Many writes, members whose store is slow by turns, and slow watches.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 3);
    world.watches_are_slow(3 * SECOND);
    for round in 0..10 {
        world.befall(Fault::SlowStore(round % 3, 2 * SECOND));
        world.go_on(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 100, "{outcome:?}");
    outcome
}

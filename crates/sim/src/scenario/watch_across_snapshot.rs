//! etcd #15271 and #20221: after a member installed a snapshot, its watches received events again, or events before
//! their start revision.
//!
//! In Quorate each watch has a cursor that only moves forward.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// The member with all the watches is cut off until it needs a snapshot.
pub fn run(story: Story) -> Outcome {
    let (mut world, leader) = busy(story, 3);
    let apart = (leader + 1) % 3;
    world.watches_connect(Some(apart));
    for _ in 0..4 {
        world.go_on(2 * SECOND);
        world.befall(Fault::Isolate(apart));
        world.go_on(4 * SECOND);
        world.befall(Fault::Heal);
        world.go_on(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 4 && outcome.counts.events > 0, "{outcome:?}");
    outcome
}

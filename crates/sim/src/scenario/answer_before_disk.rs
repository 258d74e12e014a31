//! etcd #14370: a single member responded before the entry was on its disk, so a power loss lost an acknowledged write.
//!
//! In Quorate, Store receives only durable entries.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// A cluster of one with a slow disk that loses power repeatedly.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 1);
    for round in 0..12 {
        world.befall(Fault::SlowDisk(0, 2 * SECOND));
        world.go_on(SECOND + round * SECOND / 17);
        world.befall(Fault::PowerLoss(0));
        world.go_on(6 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 8 && outcome.counts.answered > 50, "{outcome:?}");
    outcome
}

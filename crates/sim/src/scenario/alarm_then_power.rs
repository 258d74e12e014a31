//! etcd #14429: some requests about alarms did not move the applied index, and a
//! member did not start after a power loss.
//!
//! In Quorate every entry advances the applied index, in the frame that holds its change.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Alarms are raised and cleared, and all members lose power after each change.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 3);
    for round in 0..8 {
        world.befall(Fault::Alarm(round % 3, round % 2 == 0));
        world.go_on(SECOND / 5);
        world.befall(Fault::AllPowerLoss);
        world.go_on(6 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}

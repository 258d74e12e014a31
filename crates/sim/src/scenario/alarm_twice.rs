//! etcd #13475: an alarm that was raised again was listed twice.
//!
//! In Quorate alarms are a set.

use super::Variant;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Every alarm is raised three times and cleared once. Puts then succeed again.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    for slot in 0..3 {
        for _ in 0..3 {
            world.inject(Fault::Alarm(slot, true));
            world.run_for(SECOND / 5);
        }
        world.inject(Fault::Alarm(slot, false));
        world.inject(Fault::Kill(slot));
        world.run_for(3 * SECOND);
    }
    world.run_for(4 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.events > 0, "{outcome:?}");
    outcome
}

//! etcd #15271 and #20221: after a member installed a snapshot, its watches received events again, or events before
//! their start revision.
//!
//! In Quorate each watch has a cursor that only moves forward.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// The member with all the watches is cut off until it needs a snapshot.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let isolated = (leader + 1) % 3;
    world.set_watch_slot(Some(isolated));
    for _ in 0..4 {
        world.run_for(2 * SECOND);
        world.inject(Fault::Isolate(isolated));
        world.run_for(4 * SECOND);
        world.inject(Fault::Heal);
        world.run_for(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 4 && outcome.counts.events > 0, "{outcome:?}");
    outcome
}

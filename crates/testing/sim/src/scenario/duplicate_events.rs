//! etcd #15248, #15274 and #17247: events were sent twice when a watch that had fallen
//! behind caught up.
//!
//! In Quorate each watch has one cursor that only moves forward.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// Watches that read slowly and lose their connections in the middle of a response.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_watch_delay(SECOND);
    for round in 0..10 {
        world.run_for(2 * SECOND);
        world.inject(Fault::ClientsCut(round % 3, SECOND / 10));
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 50, "{outcome:?}");
    outcome
}

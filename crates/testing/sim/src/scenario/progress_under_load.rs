//! etcd #15220 and #17529: under load, progress notifications overtook the events that they covered, or events arrived
//! out of order.
//!
//! In Quorate both use the same queue, and an assertion guards the order of events.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// Many writes and slow watches, while each member's store is slowed in turn.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_watch_delay(3 * SECOND);
    for round in 0..10 {
        world.inject(Fault::SlowStore(round % 3, 2 * SECOND));
        world.run_for(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 100 && outcome.counts.progress > 0, "{outcome:?}");
    outcome
}

//! etcd #14890 and #18424: a client retried an applied request because the response was lost.
//!
//! A client without a response must treat the outcome as unknown.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// Links to clients break while requests are in flight.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    for round in 0..12 {
        world.inject(Fault::ClientsCut(round % 3, SECOND));
        world.run_for(SECOND);
        world.inject(Fault::KillSoon(round % 3, 5));
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.asked > outcome.counts.answered, "{outcome:?}");
    outcome
}

//! etcd #14370: a single member responded before the entry was on its disk, so a power loss lost an acknowledged write.
//!
//! In Quorate, Store receives only durable entries.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// A cluster of one with a slow disk that loses power repeatedly.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 1);
    for round in 0..12 {
        world.inject(Fault::SlowDisk(0, 2 * SECOND));
        world.run_for(SECOND + round * SECOND / 17);
        world.inject(Fault::PowerLoss(0));
        world.run_for(6 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 8 && outcome.counts.answered > 50, "{outcome:?}");
    outcome
}

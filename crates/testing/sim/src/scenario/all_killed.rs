//! etcd #14140 and #14143: all members were killed at once and acknowledged writes were
//! gone; it was never explained.
//!
//! Quorate responds only after a majority has synced the entry.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// All members lose power repeatedly.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 5);
    for round in 0..10 {
        world.run_for(2 * SECOND + round * SECOND / 13);
        world.inject(Fault::AllPowerLoss);
        world.run_for(5 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 40, "{outcome:?}");
    outcome
}

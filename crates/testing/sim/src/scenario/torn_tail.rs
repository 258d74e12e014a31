//! etcd #14098, #15069 and #14127: a torn last record, or old bytes in preallocated space,
//! kept a member from starting.
//!
//! In Quorate chained checksums distinguish a torn tail from corruption, and the tail is truncated.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// A single member loses power in the middle of its writes.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 1);
    for operation in 1..20 {
        world.inject(Fault::PowerLossSoon(0, operation));
        world.run_for(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 15, "{outcome:?}");
    outcome
}

//! etcd #11613: a defragmentation reused the temporary file of an earlier one, and deleted keys and leases reappeared.
//!
//! In Quorate a sweep writes a file with a new name and swaps it in atomically.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Deletions, compactions and leases, and a power loss at many operations.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix = Mix { puts: 30, deletes: 30, compactions: 25, grants: 10, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    for round in 0..18 {
        world.inject(Fault::PowerLossSoon(round % 3, 2 + round as u64));
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 15, "{outcome:?}");
    outcome
}

//! etcd #17780 and #14685: a crash during compaction or defragmentation made
//! the revision go back, or lost it.
//!
//! Quorate reclaims space by writing a new file and swapping it in, and recovers the revision from frames alone.
//! Members lose power at successive disk operations while they compact and sweep.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Many compactions, and a power loss at each of many operations.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix = Mix { puts: 40, deletes: 20, compactions: 20, reads: 20, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    for round in 0..20 {
        world.inject(Fault::PowerLossSoon(round % 3, 3 + 2 * round as u64));
        world.run_for(3 * SECOND);
    }
    // Finally all members lose power at once.
    world.inject(Fault::AllPowerLoss);
    world.run_for(5 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}

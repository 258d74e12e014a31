//! etcd #13348 and #20793: two stores of membership disagreed, and a promoted
//! learner was a learner again after a restart.
//!
//! Quorate has one roster, stored in the same frames as the keys.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// A disk is lost, its member replaced, and then all power is lost.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    world.inject(Fault::DiskLost((leader + 1) % 3));
    world.run_for(8 * SECOND);
    world.inject(Fault::AllPowerLoss);
    world.run_for(6 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.replaced == 1 && outcome.counts.snapshots > 0, "{outcome:?}");
    outcome
}

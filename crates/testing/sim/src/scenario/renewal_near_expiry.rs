//! etcd #20615: a renewal was answered after the revocation had been applied.
//!
//! Quorate does not renew a lease that has expired or is about to be revoked.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Short leases and many renewals, with slow disks in between.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let mix = Mix { grants: 30, keep_alives: 200, ..Mix::default() };
    world.set_load(mix, SECOND / 100, Some(leader));
    for _ in 0..10 {
        world.inject(Fault::SlowDisk(leader, SECOND));
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.renewals > 50, "{outcome:?}");
    outcome
}

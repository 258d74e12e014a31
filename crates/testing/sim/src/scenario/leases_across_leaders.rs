//! etcd #13508, #14253 and #17132: a lease's remaining time was lost or shortened when
//! leadership changed for the third time.
//!
//! In Quorate a new leader gives every lease its full TTL.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Leadership rotates while leases are granted and renewed.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix = Mix { grants: 40, keep_alives: 80, ..Mix::default() };
    world.set_load(mix, SECOND / 50, None);
    for round in 0..9 {
        world.inject(Fault::Transfer(round % 3));
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4, "{outcome:?}");
    outcome
}

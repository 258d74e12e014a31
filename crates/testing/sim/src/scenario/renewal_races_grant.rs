//! etcd #13932 and #14177: a renewal raced the grant being applied.
//!
//! In Quorate Keeper learns of a grant before its client does.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Only grants and renewals, while each member's store is slowed in turn.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix = Mix { grants: 60, keep_alives: 120, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    for round in 0..8 {
        world.inject(Fault::SlowStore(round % 3, SECOND));
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.renewals > 50, "{outcome:?}");
    outcome
}

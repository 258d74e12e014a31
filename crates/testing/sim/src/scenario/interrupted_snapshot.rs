//! etcd #13922: after a crash during snapshot installation, the member's older applied index overwrote the snapshot's.
//!
//! In Quorate a snapshot atomically replaces the whole state, including the applied index.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// A member that needs a snapshot loses power at successive disk operations.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let isolated = (leader + 1) % 3;
    for round in 0..8 {
        world.inject(Fault::Isolate(isolated));
        world.run_for(3 * SECOND);
        world.inject(Fault::PowerLossSoon(isolated, 1 + 3 * round));
        world.inject(Fault::Heal);
        world.run_for(4 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 6 && outcome.counts.crashes >= 6, "{outcome:?}");
    outcome
}

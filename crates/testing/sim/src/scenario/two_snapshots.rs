//! etcd #18055: two snapshots close together; the second came while the first
//! was being installed, and the member stopped or kept parts of both.
//!
//! In Quorate an installation is one job in Store's queue and replaces the whole state.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// A member with a slow store is isolated again right after its partition heals.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let isolated = (leader + 1) % 3;
    world.set_load(Mix::default(), SECOND / 100, Some(leader));
    for _ in 0..4 {
        world.inject(Fault::Isolate(isolated));
        world.run_for(3 * SECOND);
        world.inject(Fault::SlowStore(isolated, 3 * SECOND));
        for _ in 0..3 {
            world.inject(Fault::Heal);
            world.run_for(SECOND / 4);
            world.inject(Fault::Isolate(isolated));
            world.run_for(SECOND);
        }
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 8, "{outcome:?}");
    outcome
}

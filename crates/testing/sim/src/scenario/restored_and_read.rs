//! Reads that wait while a member installs a snapshot.
//!
//! They are served from the snapshot or a later state, never from an earlier one.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// A member that needs a snapshot receives only reads.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let isolated = (leader + 1) % 3;
    for _ in 0..8 {
        world.set_load(Mix::default(), SECOND / 100, Some(leader));
        world.inject(Fault::Isolate(isolated));
        world.run_for(2 * SECOND);
        let reads = Mix {
            puts: 1,
            deletes: 0,
            txns: 0,
            reads: 99,
            compactions: 0,
            grants: 0,
            keep_alives: 0,
            ..Mix::default()
        };
        world.set_load(reads, SECOND / 100, Some(isolated));
        world.run_for(SECOND / 4);
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 4, "{outcome:?}");
    outcome
}

//! etcd #18089 and #19179: a lagging watch missed a deletion that a concurrent compaction removed.
//!
//! In Quorate a lagging watch reads an immutable View.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Many deletions and compactions, with watches that reconnect after their members are killed.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix =
        Mix { puts: 30, deletes: 40, txns: 10, compactions: 15, reads: 5, grants: 0, keep_alives: 0, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    for round in 0..12 {
        world.run_for(2 * SECOND);
        world.inject(Fault::Kill(round % 3));
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 0, "{outcome:?}");
    outcome
}

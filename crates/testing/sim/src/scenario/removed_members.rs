//! etcd #19557 and #20967: members that had been removed were back in the roster after
//! an upgrade or a snapshot.
//!
//! In Quorate a removed id can never rejoin, and snapshots list the removed ids.

use super::{Fault, Outcome, SECOND, Variant, await_leader, busy};

/// Members are replaced one at a time, with snapshots in between.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 5);
    for round in 0..4 {
        world.inject(Fault::DiskLost((leader + 1 + round) % 5));
        world.run_for(8 * SECOND);
        leader = await_leader(&mut world);
    }
    world.inject(Fault::AllPowerLoss);
    world.run_for(5 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.replaced >= 2, "{outcome:?}");
    outcome
}

//! etcd #14239: a lease with a negative id was kept by some members and not by others.
//!
//! Quorate treats negative ids like any other, in memory, on disk and in snapshots.

use super::Variant;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Leases with extreme ids, a power loss and a snapshot.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    for (slot, id) in [i64::MIN, -1, i64::MAX, -77].into_iter().enumerate() {
        world.grant(slot % 3, id, 60);
        world.run_for(SECOND / 2);
    }
    let isolated = (leader + 1) % 3;
    world.inject(Fault::Isolate(isolated));
    world.run_for(4 * SECOND);
    world.inject(Fault::Heal);
    world.inject(Fault::PowerLoss(leader));
    world.run_for(4 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.snapshots > 0 && outcome.counts.crashes > 0, "{outcome:?}");
    outcome
}

//! etcd #14239: a lease with a negative id was kept by some members and not by others.
//!
//! Quorate treats negative ids like any other, in memory, on disk and in snapshots.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy, guarantee};

const IDS: [i64; 4] = [i64::MIN, -1, i64::MAX, -77];

/// Leases with extreme ids, a power loss and a snapshot.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    // Clients would revoke the lease with the highest id.
    world.set_load(Mix { revocations: 0, ..Mix::default() }, SECOND / 100, None);
    for (slot, id) in IDS.into_iter().enumerate() {
        world.grant(slot % 3, id, 60);
        world.run_for(SECOND / 2);
    }
    world.enable_quick_restarts();
    let isolated = (leader + 1) % 3;
    world.inject(Fault::Isolate(isolated));
    world.run_for(4 * SECOND);
    world.inject(Fault::Heal);
    world.inject(Fault::PowerLoss(leader));
    world.run_for(4 * SECOND);
    for slot in 0..3 {
        let leases = world.held_by(slot).leases;
        guarantee(IDS.iter().all(|id| leases.contains_key(id)), format_args!("m{slot} has only the leases {leases:?}"));
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots > 0 && outcome.counts.crashes > 0, "{outcome:?}");
    outcome
}

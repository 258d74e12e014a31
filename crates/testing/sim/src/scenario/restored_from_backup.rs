//! A cluster is lost, and a new one is restored from a backup taken while the old one was under load.
//!
//! The new members have the state of the old cluster at the time of the backup, with leases and history. All guarantees
//! hold from then on.

use super::setup::busy_after;
use super::{Fault, Outcome, SECOND, Variant, busy};

/// The revision bump for odd seeds.
const BUMP: i64 = 1_000;

/// The backup comes from the leader or a follower.
pub fn run(variant: Variant) -> Outcome {
    let (world, leader) = busy(variant, 3);
    let backup = world.back_up((leader + (variant.seed / 2 % 2) as usize) % 3);
    world.end();
    let bump = if variant.seed.is_multiple_of(2) { 0 } else { BUMP };
    // A different seed gives different member ids.
    let variant = Variant { seed: !variant.seed, ..variant };
    let (mut world, leader) = busy_after(variant, 3, |world| world.restore_from(&backup, bump));
    // A member that joins later receives the restored data in a snapshot.
    world.lose_disk((leader + 1) % 3);
    world.run_for(5 * SECOND);
    world.inject(Fault::AllPowerLoss);
    world.run_for(5 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.snapshots > 0 && outcome.counts.replaced > 0, "{outcome:?}");
    outcome
}

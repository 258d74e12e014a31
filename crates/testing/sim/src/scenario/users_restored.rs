//! etcd #11651: changes of users and roles were applied again after a restart. The auth revisions of the members then
//! differed, and so did their decisions.
//!
//! In Quorate users and roles are stored with the applied index, and are part of snapshots and backups.

use super::setup::busy_after;
use super::{Fault, Outcome, SECOND, Variant};

/// The share of requests that go to the Auth service.
const AUTH_PERCENT: u8 = 20;

/// Permissions change all the time. The cluster is restored from a backup, replaces a member and loses power.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy_after(variant, 3, |world| world.set_auth_load(AUTH_PERCENT));
    world.run_for(SECOND);
    let backup = world.back_up(leader);
    assert!(world.end().counts.decisions.refused > 0, "authentication was enabled before the backup");
    // A different seed gives different member ids.
    let variant = Variant { seed: !variant.seed, ..variant };
    let (mut world, leader) = busy_after(variant, 3, |world| {
        world.restore_from(&backup, 0);
        world.set_auth_load(AUTH_PERCENT);
    });
    world.lose_disk((leader + 1) % 3);
    for fault in [Fault::Kill(leader), Fault::AllPowerLoss] {
        world.run_for(5 * SECOND);
        world.inject(fault);
    }
    world.run_for(5 * SECOND);
    let outcome = world.finish();
    let counts = outcome.counts;
    assert!(counts.snapshots > 0 && counts.decisions.allowed > 0 && counts.decisions.outdated > 0, "{outcome:?}");
    outcome
}

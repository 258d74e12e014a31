//! A follower that starts from an older copy of its disk has lost acknowledged entries, and must be replaced.

use super::setup::OldEntries;
use super::setup::repairing;
use super::{Fault, Outcome, SECOND, Variant, await_leader, guarantee};

/// A follower is rolled back. After its replacement, the same copy is restored again while the leader fails.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, members) =
        repairing(variant, if variant.seed % 4 < 2 { OldEntries::Released } else { OldEntries::Kept });
    let follower = (await_leader(&mut world) + 1) % members;
    world.copy_disk(follower);
    world.write_for(SECOND);
    world.inject(Fault::RolledBack(follower));
    world.await_voters();
    world.inject(Fault::RolledBack(follower));
    world.inject(Fault::LeaderPowerLoss);
    world.await_voters();
    let repairs = world.counts().repairs;
    guarantee((repairs.rollbacks, repairs.rejoins) == (1, 2), format_args!("two rollbacks end with {repairs:?}"));
    world.finish()
}

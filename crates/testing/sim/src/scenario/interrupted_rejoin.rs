//! A rejoin continues after an interruption at any step, and a repeated request does not remove the successor.

use super::setup::OldEntries;
use super::setup::repairing;
use super::{Fault, Outcome, SECOND, Variant, await_leader};

/// The largest minority is wiped, and the leader's responses are lost. Then the leader fails, and one disk is wiped again
/// at a time that depends on the seed.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, members) = repairing(variant, OldEntries::Released);
    let leader = await_leader(&mut world);
    for slot in (1..=members / 2).map(|next| (leader + next) % members) {
        world.inject(Fault::OneWay(leader, slot));
        world.inject(Fault::DiskLost(slot));
    }
    world.run_for(SECOND);
    world.inject(Fault::PowerLoss(leader));
    world.inject(Fault::Heal);
    world.run_for(SECOND + variant.seed % 13 * SECOND / 5);
    world.inject(Fault::DiskLost((leader + 1) % members));
    world.await_voters();
    let outcome = world.finish();
    assert!(outcome.counts.repairs.rejoins >= members as u64 / 2, "{outcome:?}");
    outcome
}

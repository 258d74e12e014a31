//! One flipped bit on every member must not stop a cluster whose write-ahead logs are whole.

use super::setup::OldEntries;
use super::setup::repairing;
use super::{Fault, Outcome, Variant};
use crate::damage::Damage;

/// All members stop, and a bit flips in each revision log.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, members) = repairing(variant, OldEntries::Kept);
    world.inject(Fault::StopAll);
    (0..members).for_each(|slot| world.force_damage(Fault::DamagedStore(slot, Damage::Flip)));
    world.await_voters();
    let outcome = world.finish();
    assert!(outcome.counts.repairs.from_log > 0, "{outcome:?}");
    outcome
}

//! Damage in either log needs no operator. A repaired member keeps its id, its vote and its acknowledged entries.

use super::setup::OldEntries;
use super::setup::repairing;
use super::{Fault, Outcome, Variant, await_leader};
use crate::damage::Damage;

/// Each kind of damage affects each log once, after a kill, a power loss or an orderly stop. Seeds 0 and 1 of every four
/// release the write-ahead log.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, members) =
        repairing(variant, if variant.seed % 4 < 2 { OldEntries::Released } else { OldEntries::Kept });
    let faults = [Fault::DamagedStore, Fault::DamagedWal].map(|fault| Damage::ALL.map(|damage| (fault, damage)));
    for (round, (fault, damage)) in faults.into_iter().flatten().enumerate() {
        let slot = (await_leader(&mut world) + round) % members;
        world.inject([Fault::Kill, Fault::Stop, Fault::PowerLoss][round % 3](slot));
        world.inject(fault(slot, damage));
        world.await_voters();
    }
    let outcome = world.finish();
    assert!(outcome.counts.repairs.from_log + outcome.counts.repairs.from_peer > 0, "{outcome:?}");
    outcome
}

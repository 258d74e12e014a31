//! Followers apply grants and revocations long before the leader does. Its renewals must still reflect them.

use super::setup::calm;
use super::{Mix, Outcome, SECOND, Variant};
use crate::defect::Defect;

/// The leader is not slow enough to hand over.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = calm(variant, 3, |_| {});
    let mix = Mix { puts: 0, deletes: 0, txns: 0, reads: 0, compactions: 0, ..Mix::default() };
    world.set_load(Mix { grants: 2, revocations: 2, keep_alives: 40, ..mix }, SECOND / 20, None);
    world.degrade(leader, Defect::SlowSyncs(SECOND / 6), 10 * SECOND);
    world.run_for(10 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.renewals > 10 && outcome.counts.revoked > 0, "{outcome:?}");
    outcome
}

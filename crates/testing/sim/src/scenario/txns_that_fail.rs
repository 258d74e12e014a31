//! etcd #18667: members without a waiting client skipped the reads of a transaction, so it failed on some members only
//! and was partly applied.
//!
//! In Quorate every member validates all operations before the first change.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Mostly transactions, with ranges at past and future revisions.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 5);
    let mix = Mix { txns: 120, compactions: 10, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    for round in 0..6 {
        world.inject(Fault::Kill(round % 5));
        world.run_for(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.answered > 300, "{outcome:?}");
    outcome
}

//! Time is counted in whole milliseconds, so rounding could expire a lease a fraction of a millisecond early (seed
//! 2000607).
//!
//! A lease expires only after the millisecond of its deadline is over.

use super::{Mix, Outcome, SECOND, Variant, busy};

/// Thousands of leases on a single member, which has only one clock and applies its proposals quickly.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 1);
    let mix = Mix {
        puts: 0,
        deletes: 0,
        txns: 0,
        reads: 0,
        compactions: 0,
        grants: 100,
        keep_alives: 5,
        revocations: 0,
        ..Mix::default()
    };
    world.set_load(mix, SECOND / 200, Some(leader));
    world.run_for(20 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.answered > 2_000, "{outcome:?}");
    outcome
}

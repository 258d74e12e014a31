//! etcd #15271, #15220 and similar bugs: watches received different events than they requested. This scenario combines
//! past, current and future start revisions, filters, previous values, fragments, shared streams, cancellations and
//! progress requests.
//!
//! In Quorate each watch has a cursor, and one function applies its range and filters.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Forty clients watch during restarts, connection failures and compactions.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let mix =
        Mix { puts: 50, deletes: 25, txns: 20, reads: 2, compactions: 4, grants: 0, keep_alives: 0, ..Mix::default() };
    world.set_load(mix, SECOND / 50, None);
    for round in 0..4 {
        world.add_watchers(10);
        world.run_for(2 * SECOND);
        match round % 2 {
            0 => world.inject(Fault::AllClientsCut(SECOND / 5)),
            _ => world.inject(Fault::Kill(round % 3)),
        }
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 2_000 && outcome.counts.progress > 500, "{outcome:?}");
    outcome
}

//! etcd #17529: a watch that had fallen behind a compaction silently skipped events.
//!
//! Quorate cancels the watch and reports the compacted revision.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// Very slow watches and many compactions.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_watch_delay(8 * SECOND);
    world.set_load(Mix { compactions: 30, ..Mix::default() }, SECOND / 200, None);
    for round in 0..6 {
        world.inject(Fault::SlowStore(round % 3, SECOND));
        world.run_for(4 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.events > 0 && outcome.counts.watches_compacted > 0, "{outcome:?}");
    outcome
}

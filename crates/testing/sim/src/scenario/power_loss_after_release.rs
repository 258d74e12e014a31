//! The write-ahead log may release an entry only when the revision log has synced it. Otherwise a power loss leaves a gap
//! between the two.
//!
//! The log keeps as little as it may here, and all members lose power repeatedly.

use super::{Fault, Outcome, SECOND, Variant, busy};
use crate::member::Tuning;

/// Runs the scenario.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let tuning = world.tuning().with_production_limits();
    world.set_tuning(Tuning {
        sync_every: 8,
        catch_up_entries: 4,
        log_segment_bytes: 2 << 10,
        retain_ticks: Some(1),
        ..tuning
    });
    for round in 0..10 {
        world.inject(Fault::AllPowerLoss);
        world.run_for(6 * SECOND + round * SECOND / 13);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}

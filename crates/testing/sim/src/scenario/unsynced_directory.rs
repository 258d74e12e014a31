//! etcd #6368: a new log file was missing after a power loss, because its directory was not synced.
//!
//! Quorate uses a segment only after its directory entry is durable.

use super::{Fault, Outcome, SECOND, Variant, busy};
use crate::member::Tuning;

/// Power losses with segments so short that every few writes create one.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_tuning(Tuning {
        sync_every: 4,
        catch_up_entries: 4,
        log_segment_bytes: 1 << 10,
        fragment_bytes: 1_000,
        checkpoint_ms: None,
        ..world.tuning().with_production_limits()
    });
    world.inject(Fault::AllPowerLoss);
    for round in 0..16 {
        world.run_for(2 * SECOND);
        world.inject(Fault::PowerLoss(round % 3));
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 15, "{outcome:?}");
    outcome
}

//! etcd #13508 and #14253, with the LeaseCheckpoint feature gate: a lease's remaining time came from a checkpoint older
//! than its last renewal.
//!
//! Quorate confirms a renewal only after the checkpoint is cleared.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};
use crate::member::Tuning;

/// Leadership rotates while leases are granted, renewed and checkpointed.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_tuning(Tuning {
        sync_every: 8,
        catch_up_entries: 16,
        log_segment_bytes: 4 << 10,
        fragment_bytes: 1_000,
        checkpoint_ms: Some(3_000),
        ..world.tuning().with_production_limits()
    });
    world.enable_quick_restarts();
    world.inject(Fault::AllPowerLoss);
    let mix = Mix { grants: 30, keep_alives: 120, revocations: 0, ..Mix::default() };
    world.set_load(mix, SECOND / 50, None);
    for round in 0..20 {
        // Long enough for one checkpoint before the leader change, but too short for a second.
        world.run_for(4 * SECOND + SECOND / 2);
        world.inject(Fault::Transfer(round % 3));
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4 && outcome.counts.renewals > 20, "{outcome:?}");
    outcome
}

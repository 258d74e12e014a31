//! A single member acknowledges a write, loses power, and restarts on a stalled disk.
//!
//! It does not know that the write is committed until it has written the first entry of its term. The checker must not
//! report the write as lost before that, and the write must be present in the end.

use super::{Fault, Mix, Outcome, SECOND, Variant, World};

/// Runs the scenario.
pub fn run(variant: Variant) -> Outcome {
    let mut world = World::scripted(variant, 1);
    let mix = Mix { reads: 0, grants: 0, keep_alives: 0, compactions: 0, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    world.enable_quick_restarts();
    world.run_for(4 * SECOND);
    assert!(world.counts().answered > 100, "writes were answered");
    world.inject(Fault::PowerLoss(0));
    world.run_for(SECOND / 5);
    // The member campaigns, but the first entry of its term is written much later.
    world.inject(Fault::Stall(0, 30 * SECOND));
    world.run_for(6 * SECOND);
    let outcome = world.finish();
    assert!(outcome.simulated > 30 * SECOND, "the disk was stalled until the end");
    outcome
}

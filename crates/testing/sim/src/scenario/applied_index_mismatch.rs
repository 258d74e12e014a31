//! etcd #13766: the applied index was saved separately from the data. A crash in between made a member apply entries
//! twice and diverge.
//!
//! Quorate stores both in one checksummed frame. The scenario cuts the power at each disk operation in turn.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// Members lose power in turn, each time at a later disk operation.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    for operation in 1..24 {
        let slot = operation as usize % 3;
        world.inject(Fault::PowerLossSoon(slot, operation));
        world.run_for(3 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}

//! etcd #13766: the applied index was saved apart from the data; a crash in
//! between made a member apply entries twice and differ from the others.
//!
//! Quorate stores both in one checksummed frame. The scenario cuts the power at each disk operation in turn.

use super::Variant;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// Each member loses power at its next, second next, ... operation.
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

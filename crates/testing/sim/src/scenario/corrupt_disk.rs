//! etcd #14102: a member with a corrupt file restarted repeatedly, or served the corrupt data.
//!
//! Quorate verifies every read. The member exits and is replaced.

use super::{Fault, Outcome, SECOND, Variant, await_leader, busy};

/// Bits flip on one member, then the writes of another are misdirected.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 3);
    world.inject(Fault::BitFlips((leader + 1) % 3));
    world.run_for(8 * SECOND);
    world.inject(Fault::Kill((leader + 1) % 3));
    world.run_for(10 * SECOND);
    leader = await_leader(&mut world);
    world.inject(Fault::Misdirected((leader + 2) % 3));
    world.run_for(8 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.replaced >= 1, "{outcome:?}");
    outcome
}

//! etcd #15247: a leader that hung in a sync stayed leader and blocked all writes.
//!
//! Quorate transfers leadership after an election timeout.

use super::{Fault, Outcome, SECOND, Variant, await_leader, busy, guarantee};

/// The disk of each leader stalls for twenty seconds.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 3);
    for round in 0..3 {
        world.inject(Fault::Stall(leader, 20 * SECOND));
        world.run_for(8 * SECOND);
        // In later rounds the disks of a majority are stalled.
        let is_replaced = world.leader().is_some_and(|next| next != leader);
        guarantee(round > 0 || is_replaced, format_args!("m{leader} is not replaced although its disk is stalled"));
        leader = await_leader(&mut world);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 2 && outcome.counts.answered > 100, "{outcome:?}");
    outcome
}

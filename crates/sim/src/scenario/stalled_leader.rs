//! etcd #15247: a leader that hung in a sync stayed leader and blocked all writes.
//!
//! Quorate transfers leadership after an election timeout.

use super::Story;
use super::setup::{await_leader, busy};
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// The disk of each leader stalls for twenty seconds.
pub fn run(story: Story) -> Outcome {
    let (mut world, mut leader) = busy(story, 3);
    for _ in 0..3 {
        world.befall(Fault::Stall(leader, 20 * SECOND));
        world.go_on(8 * SECOND);
        leader = await_leader(&mut world);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 2 && outcome.counts.answered > 100, "{outcome:?}");
    outcome
}

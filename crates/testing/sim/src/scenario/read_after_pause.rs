//! etcd #20418: a leader that was stopped for a while answered reads from
//! before the pause, because late responses to old heartbeats confirmed them.
//!
//! In Quorate a read belongs to a round with a unique number and does not depend on a clock. The checker requires each
//! read to reflect all writes acknowledged before it.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy};

/// The leader is suspended while a new one accepts writes. Then clients read from the old leader.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 3);
    let before = world.counts().elections;
    for _ in 0..4 {
        world.inject(Fault::Pause(leader, 5 * SECOND));
        world.run_for(4 * SECOND);
        let reads = Mix { reads: 80, ..Mix::default() };
        world.set_load(reads, SECOND / 100, Some(leader));
        world.run_for(2 * SECOND);
        world.set_load(Mix::default(), SECOND / 100, None);
        leader = await_leader(&mut world);
    }
    assert!(world.counts().elections >= before + 4, "each pause caused a leader change: {:?}", world.counts());
    world.finish()
}

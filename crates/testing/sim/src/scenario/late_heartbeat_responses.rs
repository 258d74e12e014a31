//! etcd #20418, in its original sequence: a deposed leader receives responses to old heartbeats while it has newer
//! reads pending.
//!
//! A response confirms only the reads that arrived before its heartbeat was sent.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy};

/// Messages to the leader are delayed, then its outgoing links are cut. The delayed messages arrive after a new
/// election that it has not noticed.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let before = world.counts().elections;
    world.set_load(Mix { reads: 200, ..Mix::default() }, SECOND / 200, None);
    for round in 0..10 {
        let leader = await_leader(&mut world);
        world.run_for(SECOND);
        let held_up = 13 * SECOND / 10 + round * SECOND / 20;
        for other in (0..3).filter(|other| *other != leader) {
            world.inject(Fault::Clog(other, leader, held_up));
        }
        world.run_for(SECOND / 10);
        world.inject(Fault::LeaderCannotSend);
        world.run_for(4 * SECOND);
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    assert!(world.counts().elections >= before + 5, "the leader changed: {:?}", world.counts());
    world.finish()
}

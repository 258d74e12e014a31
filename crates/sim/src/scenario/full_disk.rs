//! etcd #4744: a full disk crashed the process, and the partial write needed manual repair.
//!
//! Quorate retries the write until there is free space.

use super::Story;
use super::setup::{await_leader, busy};
use crate::faults::Fault;
use crate::load::Mix;
use crate::time::SECOND;
use crate::world::Outcome;

/// Disks fill up one at a time, then on a member that needs a snapshot, then all at once.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 3);
    for round in 0..9 {
        world.befall(Fault::FullDisk(round % 3, 2 * SECOND));
        world.go_on(3 * SECOND);
    }
    for _ in 0..3 {
        let leader = await_leader(&mut world);
        let apart = (leader + 1) % 3;
        world.clients_ask(Mix::default(), SECOND / 100, Some(leader));
        world.befall(Fault::Isolate(apart));
        world.go_on(3 * SECOND);
        world.befall(Fault::FullDisk(apart, 2 * SECOND));
        world.befall(Fault::Heal);
        world.go_on(4 * SECOND);
    }
    world.clients_ask(Mix::default(), SECOND / 100, None);
    (0..3).for_each(|slot| world.befall(Fault::FullDisk(slot, 3 * SECOND)));
    world.go_on(6 * SECOND);
    let before = world.counts().answered;
    world.go_on(2 * SECOND);
    assert!(world.counts().answered > before + 50, "the cluster recovers once there is free space");
    let outcome = world.finish();
    assert_eq!(outcome.counts.crashes, 0, "a full disk ends no process: {outcome:?}");
    assert!(outcome.counts.answered > 100 && outcome.counts.snapshots > 0, "{outcome:?}");
    outcome
}

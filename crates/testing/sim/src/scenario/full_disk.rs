//! etcd #4744: a full disk crashed the process, and the partial write needed manual repair.
//!
//! Quorate retries the write until there is free space.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy, guarantee};

/// Disks fill up one at a time, then on a member that needs a snapshot, then all at once.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    for round in 0..9 {
        world.inject(Fault::FullDisk(round % 3, 2 * SECOND));
        world.run_for(3 * SECOND);
    }
    for _ in 0..3 {
        let leader = await_leader(&mut world);
        let isolated = (leader + 1) % 3;
        world.set_load(Mix::default(), SECOND / 100, Some(leader));
        world.inject(Fault::Isolate(isolated));
        world.run_for(3 * SECOND);
        world.inject(Fault::FullDisk(isolated, 2 * SECOND));
        world.inject(Fault::Heal);
        world.run_for(4 * SECOND);
    }
    world.set_load(Mix::default(), SECOND / 100, None);
    (0..3).for_each(|slot| world.inject(Fault::FullDisk(slot, 3 * SECOND)));
    world.run_for(6 * SECOND);
    let before = world.counts().answered;
    world.run_for(2 * SECOND);
    guarantee(world.counts().answered > before + 50, format_args!("the cluster does not recover with free space"));
    let outcome = world.finish();
    guarantee(outcome.counts.crashes == 0, format_args!("a process exits on a full disk: {outcome:?}"));
    assert!(outcome.counts.answered > 100 && outcome.counts.snapshots > 0, "{outcome:?}");
    outcome
}

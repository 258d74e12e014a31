//! A member loses its vote for a new leader together with the entries that it has acknowledged since.
//!
//! It must neither elect the old leader, nor follow it again.

use super::setup::{await_leader, steady};
use super::{Fault, Outcome, SECOND, Variant, guarantee};

/// The old leader has stepped down for even seeds, and was paused for odd ones.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, old) = steady(variant, |_| {});
    world.enable_quick_restarts();
    world.inject(Fault::Isolate(old));
    if variant.seed % 2 == 1 {
        world.inject(Fault::Pause(old, 7 * SECOND));
    }
    let others = [(old + 1) % 3, (old + 2) % 3];
    others.into_iter().for_each(|slot| world.copy_disk(slot));

    world.run_for(5 * SECOND);
    world.write_for(SECOND / 2);
    let new = await_leader(&mut world);
    guarantee(new != old, format_args!("the majority has elected no leader"));

    world.inject(Fault::Heal);
    world.inject(Fault::Isolate(new));
    world.inject(Fault::PowerLoss(new));
    world.tear_since_copy(3 - old - new);
    world.run_for(20 * SECOND);

    world.inject(Fault::Heal);
    world.run_for(5 * SECOND);
    guarantee(world.leader().is_some(), format_args!("no leader although all members have returned"));
    world.finish()
}

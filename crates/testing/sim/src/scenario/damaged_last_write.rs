//! Acknowledged entries at the end of a log are damaged, and look like a torn tail.
//!
//! That member must not elect one that lags while the only member with those entries is away.

use super::setup::isolated_and_behind;
use super::{Fault, Outcome, SECOND, Variant, guarantee};

/// The leader restarts, and stays unreachable for five seconds.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader, lagging) = isolated_and_behind(variant, |_| {});
    let damaged = 3 - leader - lagging;
    world.enable_quick_restarts();
    world.copy_disk(damaged);
    world.write_for(SECOND / 2);
    world.inject(Fault::Kill(leader));
    world.tear_since_copy(damaged);
    world.inject(Fault::Heal);
    world.inject(Fault::Isolate(leader));
    world.run_for(2 * SECOND);
    // The first start has truncated the tail.
    world.inject(Fault::PowerLoss(damaged));
    world.run_for(3 * SECOND);
    world.inject(Fault::Heal);
    world.run_for(5 * SECOND);
    guarantee(world.leader().is_some(), format_args!("no leader although all members have returned"));
    world.finish()
}

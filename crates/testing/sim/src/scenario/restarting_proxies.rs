//! Proxies between the members restart, which looks like the exit of processes (`docs/decisions/017-fast-failover.md`).

use super::setup::calm;
use super::{Fault, Outcome, SECOND, Variant, await_leader, guarantee};

/// First the proxies of all members restart together. Then the sidecar of each leader does.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = calm(variant, members, |_| {});
    let (all, before): (Vec<usize>, _) = ((0..members).collect(), world.counts().elections);
    for _ in 0..7 {
        world.restart_proxies(&all);
        world.run_for(SECOND);
    }
    guarantee(world.counts().elections == before, format_args!("the restart of all proxies has deposed the leader"));

    world.enable_quick_restarts();
    world.inject(Fault::Kill(leader));
    world.run_for(SECOND / 4);
    guarantee(world.leader().is_some(), format_args!("the next failover is slow"));
    let before = world.counts().elections;
    for _ in 0..7 {
        world.run_for(SECOND);
        let leader = await_leader(&mut world);
        world.restart_proxies(&[leader]);
    }
    let elections = world.counts().elections - before;
    guarantee(elections <= 1, format_args!("seven restarts of a sidecar have caused {elections} elections"));
    world.finish()
}

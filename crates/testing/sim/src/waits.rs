//! Measures how often a power loss beside a dead member ends in a wait for that member.

use crate::faults::Fault;
use crate::load::Mix;
use crate::scenario::Variant;
use crate::time::SECOND;
use crate::world::World;

/// The faults of a case, given the leader, the follower and a number of disk operations.
pub type Faults = fn(usize, usize, u64) -> Vec<Fault>;

/// Who loses power, and when.
pub const CASES: [(&str, Faults); 4] = [
    ("both, at a random time", |_, _, _| vec![Fault::AllPowerLoss]),
    ("the follower, during a write", |_, follower, after| vec![Fault::PowerLossSoon(follower, after)]),
    ("the leader, during a write", |leader, _, after| vec![Fault::PowerLossSoon(leader, after)]),
    ("both, during a write", |leader, follower, after| {
        vec![Fault::PowerLossSoon(leader, after), Fault::PowerLossSoon(follower, after)]
    }),
];

/// Whether two of three members under load still wait for the third, 15 seconds after these faults.
pub fn ends_in_wait(seed: u64, faults: Faults) -> bool {
    let mut world = World::scripted(Variant::of(seed), 3);
    world.set_load(Mix::default(), SECOND / 100, None);
    world.run_for(3 * SECOND);

    let leader = world.leader().expect("a cluster without faults has a leader");
    let follower = (leader + 1) % 3;
    let dead = (leader + 2) % 3;
    world.inject(Fault::Isolate(dead));
    world.run_for(SECOND / 2);

    faults(leader, follower, 1 + seed % 8).into_iter().for_each(|fault| world.inject(fault));
    world.run_for(SECOND);
    world.set_load(Mix::default(), SECOND, None);
    world.run_for(14 * SECOND);
    world.leader().is_none() && (world.is_in_doubt(leader) || world.is_in_doubt(follower))
}

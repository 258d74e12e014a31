//! Followers are told that their leader is down (`docs/decisions/017-fast-failover.md`).
//!
//! False reports to a minority never depose the leader. After true reports there is a new leader long before the
//! election timeout.

use super::setup::busy_with_catch_up;
use super::{Fault, Mix, Outcome, SECOND, Variant, guarantee};

/// Enough entries that a restarted member needs no snapshot.
const KEPT: u64 = 1_000;

/// The cluster has three or five members.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, mut leader) = busy_with_catch_up(KEPT, variant, members, |_| {});
    world.set_load(Mix::default(), SECOND / 10, None);
    world.enable_quick_restarts();
    for _ in 0..4 {
        let minority: Vec<usize> = (1..=members / 2).map(|offset| (leader + offset) % members).collect();
        let elections = world.counts().elections;
        // The leader's messages are held back, so that they do not end the fast election.
        minority.iter().for_each(|slot| world.inject(Fault::Clog(leader, *slot, SECOND / 2)));
        world.run_for(SECOND / 10);
        world.inject(Fault::FalseReport(minority));
        world.run_for(SECOND);
        guarantee(world.counts().elections == elections, format_args!("a minority has deposed the leader"));

        world.inject(Fault::Kill(leader));
        world.run_for(SECOND / 4);
        guarantee(world.leader().is_some(), format_args!("no leader a quarter of a second after an exit"));
        world.run_for(SECOND);
        leader = world.leader().expect("there are no further faults");
    }
    world.finish()
}

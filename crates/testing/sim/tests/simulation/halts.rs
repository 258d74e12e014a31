//! How the simulator decides that a cluster has lost its majority.
//!
//! As unit tests, these would compile the whole simulator a second time.

use sim::World;
use sim::faults::Fault;
use sim::time::SECOND;
use sim::world::Variant;

/// If a pause ended without its postponed ticks, the leader would never notice the loss.
#[test]
fn a_leader_that_was_paused_notices_that_the_majority_is_gone() {
    for shorter in [None, Some(SECOND)] {
        let mut world = World::scripted(Variant::of(1), 3);
        world.run_for(5 * SECOND);
        let leader = world.leader().expect("a leader is elected without faults");
        world.inject(Fault::Pause(leader, 60 * SECOND));
        world.run_for(SECOND);
        shorter.into_iter().for_each(|time| world.inject(Fault::Pause(leader, time)));
        world.begin_unlimited_faults();
        (0..3).filter(|slot| *slot != leader).for_each(|slot| world.lose_disk(slot));
        assert!(world.end_unlimited_faults().halted, "two of three disks are lost");
    }
}

#[test]
fn members_that_are_about_to_restart_count_towards_the_majority() {
    let mut world = World::scripted(Variant::of(1), 3);
    world.run_for(5 * SECOND);
    world.begin_unlimited_faults();
    world.lose_disk(0);
    world.inject(Fault::AllPowerLoss);
    assert!(world.is_down(0) && !world.has_halted(), "two of three disks are intact");
    assert!(!world.end_unlimited_faults().halted);
}

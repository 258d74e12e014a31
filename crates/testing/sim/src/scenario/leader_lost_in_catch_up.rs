//! A new leader lacks the entries that its predecessor kept for a follower, or does not keep its own.

use super::setup::{await_snapshot, isolated_and_behind};
use super::{Fault, Outcome, Variant};

/// The leader changes during or after the transfer of a snapshot. It transfers leadership or loses power.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader, follower) = isolated_and_behind(variant, |_| {});
    await_snapshot(&mut world, follower, variant.seed % 2 == 1);
    let elections = world.counts().elections;
    let other = 3 - leader - follower;
    world.inject(if variant.seed % 4 < 2 { Fault::Transfer(other) } else { Fault::LeaderPowerLoss });
    world.catch_up();
    assert!(world.counts().elections > elections, "the leader has not changed");
    world.finish()
}

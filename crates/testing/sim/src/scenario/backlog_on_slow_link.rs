//! The leader repeats its probe, with all its entries, after each heartbeat. On a slow link the copies queue up, and the
//! entries that follow wait for minutes.

use super::setup::{SLOW, isolated_and_behind};
use super::{Outcome, SECOND, Variant};

/// A follower on a slow link lacks entries that take several seconds to send. The leader still has all of them.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _, follower) = isolated_and_behind(variant, |tuning| tuning.catch_up_entries = 5_000);
    world.write_for(15 * SECOND);
    world.set_speed(follower, SLOW);
    world.catch_up();
    assert_eq!(world.counts().snapshots, 0);
    world.finish()
}

//! A new learner receives one snapshot after another while writes continue, and can never be promoted.

use super::setup::{SLOW, steady};
use super::{Outcome, Variant, guarantee};

/// A member on a slow link is replaced by a learner, which is promoted when it has caught up.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = steady(variant, |_| {});
    let replaced = (leader + 1) % 3;
    world.set_speed(replaced, SLOW);
    world.lose_disk(replaced);
    world.catch_up();
    let counts = world.counts();
    assert!(counts.replaced == 1 && counts.catch_up_snapshots > 0, "{counts:?}");
    guarantee(counts.catch_up_snapshots == 1, format_args!("the learner needs several snapshots: {counts:?}"));
    world.finish()
}

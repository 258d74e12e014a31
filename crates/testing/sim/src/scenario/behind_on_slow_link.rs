//! The leader releases the entries after a snapshot while it is transferred and installed. The follower then needs the
//! next snapshot, and never catches up. The same happens if a late rejection lowers the follower's position during the
//! transfer.

use super::setup::{SLOW, isolated_and_behind};
use super::{Outcome, Variant, guarantee};

/// A follower returns far behind on a slow link, while writes continue.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _, follower) = isolated_and_behind(variant, |_| {});
    world.set_speed(follower, SLOW);
    world.catch_up();
    let snapshots = world.counts().catch_up_snapshots;
    assert!(snapshots > 0, "the follower was not far behind");
    guarantee(snapshots == 1, format_args!("the follower needs {snapshots} snapshots"));
    world.finish()
}

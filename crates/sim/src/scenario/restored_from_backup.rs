//! A cluster is lost, and a new one begins with a backup that a client has saved while the old one was busy.
//!
//! The new members hold what the committed log of the old cluster comes to at that moment, with leases and history, and all
//! promises hold from there on.

use super::Story;
use super::setup::{busy, busy_after};
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// By how much the revision rises in one variation of two.
const BUMP: i64 = 1_000;

/// The backup is that of the leader or of a follower.
pub fn run(story: Story) -> Outcome {
    let (world, leader) = busy(story, 3);
    let backup = world.back_up((leader + (story.seed / 2 % 2) as usize) % 3);
    world.end();
    let bump = if story.seed.is_multiple_of(2) { 0 } else { BUMP };
    // Other members than before.
    let story = Story { seed: !story.seed, ..story };
    let (mut world, leader) = busy_after(story, 3, |world| world.begin_with(&backup, bump));
    // A member that joins later has the data of the backup from a snapshot.
    world.lose_disk((leader + 1) % 3);
    world.go_on(5 * SECOND);
    world.befall(Fault::AllPowerLoss);
    world.go_on(5 * SECOND);
    let outcome = world.finish();
    assert!(outcome.counts.snapshots > 0 && outcome.counts.replaced > 0, "{outcome:?}");
    outcome
}

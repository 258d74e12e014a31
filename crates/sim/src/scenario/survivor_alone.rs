//! A majority is lost for good, and its operator has one member go on alone (`--force-new-cluster`); then the cluster grows again.
//!
//! etcd #3710 and others: members that were removed this way were there again after a restart.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::time::SECOND;
use crate::world::Outcome;

/// The leader survives, or a follower that holds all that was acknowledged. Nothing of that may be lost.
pub fn run(story: Story) -> Outcome {
    let members = if story.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy(story, members);
    let survivor = (leader + usize::from(story.seed % 4 >= 2)) % members;
    for _ in 0..1_000 {
        if world.holds_all(survivor) {
            break;
        }
        world.go_on(SECOND / 1_000);
    }
    assert!(world.holds_all(survivor), "a follower in fair weather has caught up at some moment of a second");
    (0..members).filter(|place| *place != survivor).for_each(|place| world.lose_disk(place));
    world.go_on(5 * SECOND);
    assert_eq!(world.leader(), None, "who has lost the majority does not lead");
    let before = world.committed();
    world.goes_on_alone(survivor);
    world.go_on(15 * SECOND);
    assert!(world.leader().is_some() && world.committed() > before, "the survivor goes on, and others have joined it");
    // Who was removed stays so.
    world.befall(Fault::AllPowerLoss);
    world.go_on(5 * SECOND);
    world.finish()
}

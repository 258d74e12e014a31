//! etcd #6368: a new log file was missing after a power loss, because its directory was not synced.
//!
//! Quorate uses a segment only after its directory entry is durable.

use super::Story;
use super::setup::busy;
use crate::faults::Fault;
use crate::member::Habits;
use crate::time::SECOND;
use crate::world::Outcome;

/// Power losses with segments so short that every few writes create one.
pub fn run(story: Story) -> Outcome {
    let (mut world, _) = busy(story, 3);
    world.keep_house(Habits {
        sync_every: 4,
        catch_up_entries: 4,
        log_segment_bytes: 1 << 10,
        fragment_bytes: 1_000,
        checkpoint_ms: None,
        ..world.habits().roomy()
    });
    world.befall(Fault::AllPowerLoss);
    for round in 0..16 {
        world.go_on(2 * SECOND);
        world.befall(Fault::PowerLoss(round % 3));
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 15, "{outcome:?}");
    outcome
}

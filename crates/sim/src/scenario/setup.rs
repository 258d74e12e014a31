//! The steps that most scenarios begin with.

use super::Story;
use crate::load::Mix;
use crate::member::Habits;
use crate::time::SECOND;
use crate::world::World;

/// Runs until there is a leader.
pub(super) fn await_leader(world: &mut World) -> usize {
    for _ in 0..100 {
        if let Some(leader) = world.leader() {
            return leader;
        }
        world.go_on(SECOND / 10);
    }
    panic!("no leader after ten seconds without faults");
}

/// A cluster with a leader and clients that write a lot.
pub(super) fn busy(story: Story, members: usize) -> (World, usize) {
    busy_after(story, members, |_| {})
}

/// Like [`busy`], and calls `first` before the members start.
pub(super) fn busy_after(story: Story, members: usize, first: impl FnOnce(&mut World)) -> (World, usize) {
    busy_keeping(4, story, members, first)
}

/// Like [`busy_after`], with the number of entries that are kept for lagging members.
pub(super) fn busy_keeping(
    catch_up_entries: u64,
    story: Story,
    members: usize,
    first: impl FnOnce(&mut World),
) -> (World, usize) {
    let mut world = World::directed(story, members);
    first(&mut world);
    world.keep_house(Habits {
        sync_every: 8,
        catch_up_entries,
        log_segment_bytes: 4 << 10,
        fragment_bytes: 1_000,
        checkpoint_ms: None,
        ..world.habits().roomy()
    });
    world.clients_ask(Mix::default(), SECOND / 100, None);
    world.go_on(2 * SECOND);
    let leader = await_leader(&mut world);
    (world, leader)
}

//! The steps that most scenarios begin with.

use super::Variant;
use crate::load::Mix;
use crate::member::Tuning;
use crate::time::SECOND;
use crate::world::World;

/// Runs until there is a leader.
pub(super) fn await_leader(world: &mut World) -> usize {
    for _ in 0..100 {
        if let Some(leader) = world.leader() {
            return leader;
        }
        world.run_for(SECOND / 10);
    }
    panic!("no leader after ten seconds without faults");
}

/// A cluster with a leader and clients that write a lot.
pub(super) fn busy(variant: Variant, members: usize) -> (World, usize) {
    busy_after(variant, members, |_| {})
}

/// Like [`busy`], and calls `first` before the members start.
pub(super) fn busy_after(variant: Variant, members: usize, first: impl FnOnce(&mut World)) -> (World, usize) {
    busy_with_catch_up(4, variant, members, first)
}

/// Like [`busy_after`], with the number of entries that are kept for lagging members.
pub(super) fn busy_with_catch_up(
    catch_up_entries: u64,
    variant: Variant,
    members: usize,
    first: impl FnOnce(&mut World),
) -> (World, usize) {
    let mut world = World::scripted(variant, members);
    first(&mut world);
    world.set_tuning(Tuning {
        sync_every: 8,
        catch_up_entries,
        log_segment_bytes: 4 << 10,
        fragment_bytes: 1_000,
        checkpoint_ms: None,
        ..world.tuning().with_production_limits()
    });
    world.set_load(Mix::default(), SECOND / 100, None);
    world.run_for(2 * SECOND);
    let leader = await_leader(&mut world);
    (world, leader)
}

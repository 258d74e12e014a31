//! The steps that most scenarios begin with.

use super::Variant;
use crate::faults::Fault;
use crate::link::Speed;
use crate::load::Mix;
use crate::member::Tuning;
use crate::time::SECOND;
use crate::world::World;
use raft::Stream;

/// A speed at which the transfer and the installation of a snapshot take about a second each.
pub(super) const SLOW: Speed = Speed { link: 48_000, install: 50_000 };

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

/// A lease that no client renews.
pub(super) const ABANDONED: i64 = 1_000_000;

/// A cluster with a leader, the limits of production and a light load. Calls `first` before the members start.
pub(super) fn calm(variant: Variant, members: usize, first: impl FnOnce(&mut World)) -> (World, usize) {
    let mut world = World::scripted(variant, members);
    first(&mut world);
    let production = world.tuning().with_production_limits();
    let sizes = Tuning { sync_every: 64, catch_up_entries: 5_000, log_segment_bytes: 64 << 10, ..production };
    world.set_tuning(Tuning { checkpoint_ms: None, ..sizes });
    world.set_load(Mix { grants: 0, ..Mix::default() }, SECOND / 3, None);
    await_leader(&mut world);
    world.run_for(SECOND);
    let leader = await_leader(&mut world);
    (world, leader)
}

/// Three members that have taken steady writes and keep few entries in memory. `tune` changes their tuning.
pub(super) fn steady(variant: Variant, tune: impl FnOnce(&mut Tuning)) -> (World, usize) {
    let mut world = World::scripted(variant, 3);
    let production = world.tuning().with_production_limits();
    let mut tuning = Tuning { sync_every: 8, catch_up_entries: 4, log_segment_bytes: 4 << 10, ..production };
    tune(&mut tuning);
    world.set_tuning(tuning);
    // Without compactions the snapshot grows with every write.
    world.set_load(Mix { compactions: 0, ..Mix::default() }, 2 * SECOND, None);
    let leader = await_leader(&mut world);
    world.write_for(2 * SECOND);
    (world, leader)
}

/// Like [`steady`], with a follower that is isolated and has missed many writes. Returns the leader and that follower.
pub(super) fn isolated_and_behind(variant: Variant, tune: impl FnOnce(&mut Tuning)) -> (World, usize, usize) {
    let (mut world, leader) = steady(variant, tune);
    let follower = (leader + 1) % 3;
    world.inject(Fault::Isolate(follower));
    world.write_for(2 * SECOND);
    (world, leader, follower)
}

/// Connects an isolated follower through a slow link. Writes until the transfer of its snapshot has begun, or has ended.
pub(super) fn await_snapshot(world: &mut World, follower: usize, has_ended: bool) {
    world.set_speed(follower, SLOW);
    world.inject(Fault::Heal);
    let is_sent = |stream: Stream| matches!(stream, Stream::Snapshot { .. });
    let mut write_until = |holds: &dyn Fn(Stream) -> bool| {
        for _ in 0..100 {
            world.write_for(SECOND / 10);
            if world.progress_of(follower).is_some_and(|peer| holds(peer.stream)) {
                return;
            }
        }
        panic!("no snapshot was transferred within ten seconds");
    };
    write_until(&is_sent);
    if has_ended {
        write_until(&|stream| !is_sent(stream));
    }
}

/// What members do with the entries of their logs that are applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OldEntries {
    Kept,
    Released,
}

/// A cluster under load that repairs its members, and its size: three for even seeds, and otherwise five.
pub(super) fn repairing(variant: Variant, log: OldEntries) -> (World, usize) {
    let members = [3, 5][variant.seed as usize % 2];
    let catch_up_entries = if log == OldEntries::Released { 4 } else { 100_000 };
    let (mut world, _) = busy_with_catch_up(catch_up_entries, variant, members, World::enable_repairs);
    world.enable_quick_restarts();
    world.await_voters();
    world.set_load(Mix::default(), SECOND / 20, None);
    world.write_for(SECOND);
    (world, members)
}

//! Longer runs on three or five members, with partitions. Only the members that an event concerns are restarted.

use super::event::Event;
use super::machine::Flags;
use super::operator::{Origin, Past};
use super::options::Options;
use super::record::Counts;
use super::world::World;
use fastrand::Rng;

/// The phases of a run. Up to [`EVENTS_MAX`] events precede each.
const PHASES: usize = 8;
const EVENTS_MAX: usize = 3;

/// Runs one seed. Even ones have three members, and odd ones five.
///
/// # Panics
/// If the run breaks a rule.
pub fn run(seed: u64, options: Options) -> Counts {
    let rng = &mut Rng::with_seed(seed);
    let machines = if seed.is_multiple_of(2) { 3 } else { 5 };
    let flags = Flags { is_strict: rng.u8(..3) == 0, auto_rejoin: rng.bool(), ..Flags::default() };
    let origin = Origin {
        seed,
        machines,
        past: if rng.u8(..3) == 0 { Past::Grown } else { Past::Founded },
        keeps_log: [rng.u8(..3) == 0, rng.bool()],
        flags,
    };
    let mut world = World::established(origin, options);
    world.note(format_args!("{origin:?}"));
    // A run that repeats few kinds of mistakes makes them on a majority more often.
    let kinds: Vec<u8> = (0..rng.usize(1..=4)).map(|_| rng.u8(..10)).collect();
    for _ in 0..PHASES {
        for _ in 0..rng.usize(1..=EVENTS_MAX) {
            let kind = if rng.bool() { kinds[rng.usize(..kinds.len())] } else { rng.u8(10..21) };
            world.apply(draw(kind, machines, rng));
        }
        world.state.load_rounds = rng.u8(1..=3);
        if rng.u8(..4) == 0 {
            world.meet();
        } else {
            world.run_phase();
        }
    }
    world.meet();
    Counts { cases: 1, ..world.state.record.counts }
}

/// Runs given events on three members, with a growing load after each group of them. The seed decides only the timing.
///
/// # Panics
/// If the run breaks a rule.
pub fn run_phases(seed: u64, phases: &[Vec<Event>]) -> Counts {
    let origin = Origin { seed, machines: 3, past: Past::Founded, keeps_log: [true; 2], flags: Flags::default() };
    let mut world = World::established(origin, Options::default());
    for events in phases {
        for &event in events {
            world.apply(event);
        }
        world.meet();
        world.state.load_rounds += 2;
    }
    world.state.record.counts
}

/// The kinds below 10 are mistakes.
fn draw(kind: u8, machines: usize, rng: &mut Rng) -> Event {
    let at = rng.usize(..machines);
    let some = rng.bool().then_some(at);
    match kind {
        0 | 1 => Event::Wipe(at),
        2 | 3 => Event::Restore(at),
        4 | 5 => Event::Rollback(at),
        6 => Event::Copy(at, rng.usize(..machines)),
        7 => Event::Twin(at),
        8 => Event::Force(at),
        9 => Event::Damage(at),
        10 => [Event::Limits(some), Event::Strict(some), Event::Rejoin(some)][rng.usize(..3)],
        11 | 12 => Event::Stop(at),
        13 | 14 => Event::Start(at),
        15..=17 => Event::Split(rng.usize(..1 << machines)),
        18 => Event::Add(at),
        19 => Event::Import(at),
        _ => Event::Backup(at),
    }
}

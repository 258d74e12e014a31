//! The bytes queued for Store must stay bounded when the log is faster than Store.
//!
//! A follower's Store is slow while the others write large values. The follower stops accepting entries and catches up
//! later.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy, guarantee};
use crate::member::Tuning;

/// Runs the scenario.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let tuning = world.tuning();
    world.set_tuning(Tuning {
        backlog_bytes: 16 << 10,
        uncommitted_bytes: 64 << 10,
        in_flight_bytes: 64 << 10,
        ..tuning
    });
    world.inject(Fault::AllPowerLoss);
    world.run_for(6 * SECOND);
    let leader = world.leader().unwrap_or(leader);
    let mix =
        Mix { puts: 100, deletes: 5, txns: 0, reads: 0, grants: 0, keep_alives: 0, filler: 20_000, ..Mix::default() };
    world.set_load(mix, SECOND / 100, Some(leader));
    let before = world.counts().answered;
    world.inject(Fault::SlowStore((leader + 1) % 3, 10 * SECOND));
    world.run_for(8 * SECOND);
    guarantee(world.counts().answered > before + 200, format_args!("a slow follower delays the others"));
    world.finish()
}

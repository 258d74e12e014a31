//! A follower that stops during or after its snapshot makes the leader keep its log without limit.

use super::setup::{await_snapshot, isolated_and_behind};
use super::{Fault, Outcome, SECOND, Variant, guarantee};
use crate::link::Speed;
use crate::time::Micros;

/// The limit on retained segments. It covers a snapshot, but only half of the writes while the follower is away.
const RETAINED_BYTES: u64 = 48 << 10;
/// The limit on the entries that are not compacted yet, in memory and in segments.
const RECENT_BYTES: u64 = 20 << 10;
/// The ticks after which a follower without progress holds no entries.
const RETAIN_TICKS: u32 = 80;
/// How long the follower is away.
const AWAY: Micros = 12 * SECOND;

/// The follower is suspended, its disk stalls, or it dies and cannot be reached. It catches up when it is back.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader, follower) = isolated_and_behind(variant, |tuning| {
        (tuning.core.retained_bytes, tuning.retain_ticks) = (RETAINED_BYTES, Some(RETAIN_TICKS));
    });
    await_snapshot(&mut world, follower, variant.seed.is_multiple_of(2));
    match variant.seed / 2 % 3 {
        0 => world.inject(Fault::Pause(follower, AWAY)),
        1 => world.inject(Fault::Stall(follower, AWAY)),
        _ => [Fault::Kill(follower), Fault::Isolate(follower)].into_iter().for_each(|fault| world.inject(fault)),
    }
    let (mut was_full, mut was_released) = (false, false);
    for _ in 0..AWAY / SECOND {
        world.write_for(SECOND);
        let (memory, disk) = world.log_bytes(leader);
        guarantee(memory <= RECENT_BYTES, format_args!("the leader keeps {memory} bytes of entries in memory"));
        guarantee(disk <= RECENT_BYTES + RETAINED_BYTES, format_args!("the leader keeps {disk} bytes of log"));
        was_full |= disk > RETAINED_BYTES;
        was_released |= was_full && disk <= RECENT_BYTES;
    }
    // A transfer to a dead follower fails at once. One to a suspended follower lasts as long as the pause, because the
    // timeouts of the transport are not simulated.
    let (has_failed, is_suspended) = (variant.seed % 6 == 5, variant.seed % 6 == 1);
    assert!(was_full || has_failed, "the retained log has not reached its limit");
    guarantee(was_released || has_failed || is_suspended, format_args!("a follower without progress holds the log"));
    // The snapshot has grown. On the slow link it would take longer than the retained log lasts.
    world.set_speed(follower, Speed { link: 1_000_000, install: 1_000_000 });
    world.catch_up();
    world.finish()
}

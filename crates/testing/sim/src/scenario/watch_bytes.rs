//! etcd #16839: the responses queued for watch streams had no byte limit; twenty streams of a megabyte each took 15 GB.
//!
//! In Quorate each stream has a byte limit, and a slow reader catches up from history.

use super::setup::busy_after;
use super::{Mix, Outcome, SECOND, Variant};

/// Large values, and watchers of all keys that take up to ten seconds to read a response.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy_after(variant, 3, |world| world.watch_all_keys());
    world.set_watch_delay(10 * SECOND);
    let mix = Mix {
        puts: 100,
        deletes: 0,
        txns: 0,
        reads: 0,
        compactions: 0,
        grants: 0,
        keep_alives: 0,
        revocations: 0,
        filler: 100_000,
    };
    world.set_load(mix, SECOND / 40, None);
    world.run_for(5 * SECOND);
    world.set_load(Mix::default(), SECOND / 100, None);
    world.run_for(SECOND);
    let outcome = world.finish();
    assert!(outcome.peak_queues.watch_bytes > 3 << 20, "{outcome:?}");
    outcome
}

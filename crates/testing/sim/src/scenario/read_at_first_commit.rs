//! etcd #7331 and #12762: a new leader answered reads before it had committed an entry
//! of its own term, from a commit index that was too low.
//!
//! In Quorate read rounds wait for that entry.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy};

/// Leaders are killed under a read-heavy load.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 3);
    world.set_load(Mix { reads: 200, ..Mix::default() }, SECOND / 200, None);
    for _ in 0..6 {
        world.inject(Fault::Kill(leader));
        world.run_for(4 * SECOND);
        leader = await_leader(&mut world);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4, "{outcome:?}");
    outcome
}

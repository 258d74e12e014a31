//! etcd #20271: a snapshot was installed while the file it replaced was being defragmented.
//!
//! In Quorate both are jobs of Store and run sequentially.

use super::{Fault, Mix, Outcome, SECOND, Variant, busy};

/// A member falls behind repeatedly while all members compact.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = busy(variant, 3);
    let mix = Mix { puts: 60, deletes: 30, compactions: 25, ..Mix::default() };
    // Use only the leader. A request to the isolated member blocks for five seconds, and soon all clients would be
    // blocked.
    world.set_load(mix, SECOND / 100, Some(leader));
    let isolated = (leader + 1) % 3;
    for _ in 0..5 {
        world.inject(Fault::Isolate(isolated));
        world.run_for(3 * SECOND);
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 5, "{outcome:?}");
    outcome
}

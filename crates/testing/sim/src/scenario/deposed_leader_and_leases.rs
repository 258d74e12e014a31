//! etcd #12528 and #15247: a leader was deposed while stuck in a sync, and then forwarded its revocations to the new
//! leader.
//!
//! In Quorate a revocation is bound to its term.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy};

/// The leader is suspended while its successor renews leases that it considers expired.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, mut leader) = busy(variant, 3);
    let mix = Mix { grants: 40, keep_alives: 120, ..Mix::default() };
    world.set_load(mix, SECOND / 50, None);
    for _ in 0..5 {
        world.inject(Fault::Pause(leader, 6 * SECOND));
        world.run_for(8 * SECOND);
        leader = await_leader(&mut world);
    }
    let outcome = world.finish();
    assert!(outcome.counts.renewals > 20 && outcome.counts.elections >= 5, "{outcome:?}");
    outcome
}

//! A member must never vote for two candidates in one term, even across a power loss.

use super::{Fault, Outcome, SECOND, Variant, busy};
use crate::net::NetProfile;

/// Leaders fail, messages are delayed, and each voter loses power right after its vote.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 5);
    world.set_net_profile(NetProfile { delay_min: 1_000, delay_max: 400_000, loss: 0.0, double: 0.0 });
    world.enable_quick_restarts();
    for round in 0..30 {
        (0..5).for_each(|slot| world.inject(Fault::PowerLossAtVote(slot)));
        if let Some(leader) = world.leader() {
            world.inject(Fault::PowerLoss(leader));
        }
        world.run_for((2 + round % 3) * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 5 && outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}

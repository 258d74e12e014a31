//! A leader can be suspended between its read round and its response to a renewal. If it responds
//! seconds later, as etcd does, the new leader is already timing the lease from the start of its own term.
//!
//! Quorate deducts the age of the read round beyond an election timeout from the TTL.

use super::{Fault, Mix, Outcome, SECOND, Variant, await_leader, busy};
use crate::net::NetProfile;

/// Leaders are suspended for 8 to 60 seconds and replaced while renewals are in flight on slow links.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.set_net_profile(NetProfile { delay_min: 10_000, delay_max: 40_000, loss: 0.0, double: 0.0 });
    world.set_client_timeout(90 * SECOND);
    let quiet = Mix { grants: 0, keep_alives: 0, revocations: 0, ..Mix::default() };
    let renewals = Mix { puts: 2, deletes: 0, txns: 0, reads: 2, compactions: 0, keep_alives: 100, ..quiet };
    for (round, pause) in [8, 60, 8, 20, 8, 20].into_iter().enumerate() {
        let leader = await_leader(&mut world);
        let first = 1_000_000 + 10 * round as i64;
        (first..first + 4).for_each(|lease| world.grant(leader, lease, 12));
        // With the shorter think time, all clients have a renewal in flight when the leader is suspended.
        let think_time = if pause == 8 { SECOND / 100 } else { SECOND / 10 };
        world.set_load(renewals, think_time, Some(leader));
        world.run_for(2 * SECOND);
        world.inject(Fault::Pause(leader, pause * SECOND));
        // Either the resumed leader's response is the only renewal, or the new leader renews the leases continuously.
        world.set_load(if pause == 8 { quiet } else { renewals }, SECOND / 10, None);
        world.run_for((pause + 20) * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4 && outcome.counts.renewals > 60, "{outcome:?}");
    outcome
}

//! Leases that clients keep renewing must not expire when the leader's file system freezes.
//!
//! A leader with a stalled disk applies nothing. It confirms renewals until it has transferred its leadership.

use super::{Fault, Mix, Outcome, SECOND, Variant, World, await_leader, guarantee};
use crate::time::REQUEST_TIMEOUT;

/// Clients only renew leases. The leader's disk stalls, and one write blocks on it.
pub fn run(variant: Variant) -> Outcome {
    let mut world = World::scripted(variant, 3);
    let nothing = Mix {
        puts: 0,
        deletes: 0,
        txns: 0,
        reads: 0,
        compactions: 0,
        grants: 0,
        keep_alives: 0,
        revocations: 0,
        ..Mix::default()
    };
    world.set_load(Mix { reads: 1, ..nothing }, SECOND / 10, None);
    world.set_client_timeout(REQUEST_TIMEOUT);
    for round in 0..3 {
        let leader = await_leader(&mut world);
        let first = 1_000_000 + 10 * round;
        let leases = first..first + 6;
        leases.clone().for_each(|lease| world.grant(leader, lease, 4));
        world.run_for(SECOND / 2);
        world.set_client_leases(leases.clone());
        world.set_load(Mix { keep_alives: 1, ..nothing }, SECOND / 50, None);
        // At a different phase of the leader's election timeout each time.
        world.run_for(SECOND + (variant.seed + round as u64) % 10 * SECOND / 10);
        world.inject(Fault::Stall(leader, 12 * SECOND));
        world.grant(leader, first + 9, 60);
        world.run_for(10 * SECOND);
        let ended: Vec<i64> = leases.filter(|&lease| world.has_ended(lease)).collect();
        guarantee(ended.is_empty(), format_args!("leases {ended:?} expired despite renewals"));
        world.run_for(4 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4 && outcome.counts.renewals > 1_000, "{outcome:?}");
    outcome
}

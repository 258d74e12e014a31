//! Among three voters, a leader confirms a follower's renewal without a round. That renewal may be held up while the
//! follower elects another leader, which then times the lease from the start of its own term.
//!
//! The proof is as old as the follower's term, and so Quorate deducts that age from the TTL
//! (`docs/decisions/043-one-round-trip.md`).

use super::{Fault, Mix, Outcome, SECOND, Variant, World, await_leader};

/// A leader is suspended with renewals on their way to it. It receives them before it learns of its successor.
pub fn run(variant: Variant) -> Outcome {
    let mut world = World::scripted(variant, 3);
    world.set_client_timeout(60 * SECOND);
    let quiet = Mix { grants: 0, keep_alives: 0, revocations: 0, ..Mix::default() };
    let renewals = Mix { puts: 0, deletes: 0, txns: 0, reads: 0, compactions: 0, keep_alives: 100, ..quiet };
    world.set_load(quiet, SECOND / 10, None);
    world.run_for(3 * SECOND);

    // In the last round, the next leader revokes the lease before the old one resumes.
    for (lease, pause) in (1_000_000..).zip([3, 5, 8, 20]) {
        let leader = await_leader(&mut world);
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        world.grant(leader, lease, 12);
        world.set_client_leases(std::iter::once(lease));
        world.set_load(renewals, SECOND / 100, Some(followers[0]));
        world.run_for(SECOND);

        world.inject(Fault::Pause(leader, pause * SECOND));
        world.run_for(SECOND / 10);
        world.inject(Fault::Isolate(leader));
        world.set_load(quiet, SECOND / 10, None);
        world.run_for((pause + 1) * SECOND);

        world.inject(Fault::Heal);
        world.run_for(20 * SECOND);
        assert!(world.has_ended(lease), "a lease without renewals expires");
    }

    let outcome = world.finish();
    assert!(outcome.counts.elections >= 4 && outcome.counts.renewals > 100, "{outcome:?}");
    outcome
}

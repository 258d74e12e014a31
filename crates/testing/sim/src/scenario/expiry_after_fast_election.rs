//! A leader is deposed during the read round of a renewal, and the next leader renews the lease. When the round
//! completes, the deadline at the old leader has passed.
//!
//! Quorate reports a lease as expired only after a second round (`docs/decisions/007-renewals.md`).

use super::{Fault, Mix, Outcome, SECOND, Variant, World, await_leader};

/// The followers get false reports shortly before the deadline, which depends on the speed of the clock.
pub fn run(variant: Variant) -> Outcome {
    let mut world = World::scripted(variant, 3);
    let reads = Mix { puts: 0, deletes: 0, txns: 0, compactions: 0, grants: 0, revocations: 0, ..Mix::default() };
    world.set_load(Mix { keep_alives: 0, ..reads }, SECOND / 10, None);
    world.run_for(3 * SECOND);
    for (lease, tenths) in (1_000_000..).zip([16, 18, 19]) {
        let leader = await_leader(&mut world);
        let followers = vec![(leader + 1) % 3, (leader + 2) % 3];
        world.set_load(Mix { keep_alives: 0, ..reads }, SECOND / 10, None);
        world.set_client_leases(std::iter::once(lease));
        world.grant(leader, lease, 2);
        world.run_for(tenths * SECOND / 10);

        // Some clients renew at the leader. The responses to its heartbeats arrive after the deadline, but before the
        // round is repeated.
        let renewals = Mix { reads: 0, keep_alives: 100, ..reads };
        followers.iter().for_each(|slot| world.inject(Fault::Clog(*slot, leader, SECOND / 3)));
        world.set_load(renewals, SECOND / 10, Some(leader));
        world.run_for(SECOND / 40);
        world.inject(Fault::Isolate(leader));
        world.set_load(renewals, SECOND / 10, Some(followers[0]));
        world.run_for(SECOND / 100);
        world.inject(Fault::FalseReport(followers));
        world.run_for(SECOND / 8);

        // The other clients renew at the next leader.
        let next = world.leader().filter(|next| *next != leader).expect("a majority elects another leader");
        world.set_load(renewals, SECOND / 10, Some(next));
        world.run_for(SECOND);
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    world.finish()
}

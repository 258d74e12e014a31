//! etcd #14571: a member that installed a snapshot did not rebuild its cache of permissions, and decided differently
//! from the others.
//!
//! In Quorate permissions are part of the View. Open watches are checked again when a snapshot replaces it.

use super::setup::busy_after;
use super::{Fault, Outcome, SECOND, Variant, await_leader};
use crate::load::auth::{ROLES, USERS, grant_role, revoke_role};

/// The member that serves all watches.
const WATCHED: usize = 0;

/// All users lose their roles while the member with their watches is cut off. It learns this from a snapshot.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy_after(variant, 3, |world| {
        world.set_auth_load(0);
        world.set_watch_slot(Some(WATCHED));
        world.set_client_timeout(SECOND / 10);
        world.add_watchers(8);
    });
    world.run_for(2 * SECOND);
    let revoked_before = world.counts().watches_revoked;
    for change in [revoke_role, grant_role, revoke_role] {
        world.inject(Fault::Isolate(WATCHED));
        world.run_for(3 * SECOND);
        let leader = await_leader(&mut world);
        USERS.into_iter().zip(ROLES).for_each(|(user, role)| world.propose_as_root(leader, change(user, role)));
        world.run_for(3 * SECOND);
        world.inject(Fault::Heal);
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.snapshots >= 3 && outcome.counts.watches_revoked > revoked_before, "{outcome:?}");
    outcome
}

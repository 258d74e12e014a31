//! Checks that a lease is revoked once: the revocation takes effect once, is reported once, and is not proposed again
//! while its outcome is unknown. `world/quiesce.rs` checks that all leases expire once renewals have stopped.

use crate::model::Model;
use crate::time::{Micros, REQUEST_TIMEOUT};
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::{BTreeMap, BTreeSet};
use store::LeaseChange;

/// The observed lease revocations.
#[derive(Debug, Default)]
pub struct Ends {
    /// By leader and lease: the last proposed revocation with an unknown outcome, and its time.
    undecided: BTreeMap<((u64, u64), i64), (u64, Micros)>,
    /// The key in `undecided` of each proposal.
    place_of: BTreeMap<u64, ((u64, u64), i64)>,
    /// The revocations that each incarnation of a member has reported.
    told: BTreeSet<((usize, u32), i64)>,
    /// By lease: the request that revoked it.
    ended_by: BTreeMap<i64, u64>,
    /// Revocations that failed when they were applied.
    refused: BTreeSet<u64>,
}

/// Records that a leader, given as (member, term), proposes a revocation.
///
/// # Panics
/// If it has proposed the same revocation in this term, and that proposal was neither rejected nor timed out.
pub fn proposed(ends: &mut Ends, now: Micros, leader: (u64, u64), lease: i64, request: u64) {
    if let Some((before, since)) = ends.undecided.insert((leader, lease), (request, now)) {
        // The member's clock may run 10 % fast.
        assert!(
            now - since > REQUEST_TIMEOUT / 10 * 9,
            "the revocation of lease {lease} is proposed again {} µs later in one term",
            now - since
        );
        ends.place_of.remove(&before);
    }
    ends.place_of.insert(request, (leader, lease));
}

/// Records that a proposal was rejected and is not in the log.
pub fn not_proposed(ends: &mut Ends, request: u64) {
    if let Some(place) = ends.place_of.remove(&request) {
        ends.undecided.remove(&place);
    }
}

/// Records the outcome of a request on the member that proposed it. Ignores requests other than Keeper's revocations.
///
/// # Panics
/// If two requests have revoked the same lease.
pub fn decided(ends: &mut Ends, request: u64, ok: bool) {
    let Some(place) = ends.place_of.remove(&request) else { return };
    ends.undecided.remove(&place);
    let (_, lease) = place;
    if ok {
        let first = *ends.ended_by.entry(lease).or_insert(request);
        assert_eq!(first, request, "lease {lease} has ended twice");
    } else {
        ends.refused.insert(request);
    }
}

/// Records that an incarnation of a member has applied a lease change. The workload never reuses lease ids.
///
/// # Panics
/// If that incarnation has already applied the revocation of the lease.
pub fn told(ends: &mut Ends, life: (usize, u32), change: &LeaseChange) {
    match *change {
        LeaseChange::Revoked { id } => {
            assert!(ends.told.insert((life, id)), "m{} is told twice that lease {id} has ended", life.0);
        }
        LeaseChange::Granted { id, .. } => {
            assert!(!ends.told.contains(&(life, id)), "lease {id} was granted after its end");
        }
        LeaseChange::Checkpointed { .. } => {}
    }
}

/// Compares the outcome of a revocation with the model, which must be in the state just before `request`.
///
/// # Panics
/// If revoking a missing lease succeeded, or revoking an existing one failed.
pub fn check(ends: &Ends, model: &Model, id: u64, request: &InternalRaftRequest) {
    let Some(revoke) = &request.lease_revoke else { return };
    let lives = model.leases.contains_key(&revoke.id);
    if ends.ended_by.get(&revoke.id) == Some(&id) {
        assert!(lives, "lease {} ended twice, by {id:x} the second time", revoke.id);
    }
    if ends.refused.contains(&id) {
        assert!(!lives || model.is_corrupt(), "request {id:x} failed to revoke existing lease {}", revoke.id);
    }
}

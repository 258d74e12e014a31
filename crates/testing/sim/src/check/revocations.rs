//! Checks that a lease is revoked once: the revocation takes effect once, is reported once, and is not proposed again
//! while its outcome is unknown. `world/quiesce.rs` checks that all leases expire once renewals have stopped.

use crate::model::Model;
use crate::time::{Micros, REQUEST_TIMEOUT};
use member::ids::{MemberId, Term};
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::{BTreeMap, BTreeSet};
use store::LeaseChange;

/// The observed lease revocations.
#[derive(Debug, Default)]
pub struct Revocations {
    /// By leader and lease: the last proposed revocation with an unknown outcome, and its time.
    undecided: BTreeMap<((MemberId, Term), i64), (u64, Micros)>,
    /// The key in `undecided` of each proposal.
    key_of: BTreeMap<u64, ((MemberId, Term), i64)>,
    /// The revocations that each incarnation of a member has reported.
    reported: BTreeSet<((usize, u32), i64)>,
    /// By lease: the request that revoked it.
    ended_by: BTreeMap<i64, u64>,
    /// Revocations that failed when they were applied.
    refused: BTreeSet<u64>,
}

/// Records that a leader, given as (member, term), proposes a revocation.
///
/// # Panics
/// If it has proposed the same revocation in this term, and that proposal was neither rejected nor timed out.
pub fn proposed(state: &mut Revocations, now: Micros, leader: (MemberId, Term), lease: i64, request: u64) {
    if let Some((before, since)) = state.undecided.insert((leader, lease), (request, now)) {
        // The member's clock may run 10 % fast.
        assert!(
            now - since > REQUEST_TIMEOUT / 10 * 9,
            "the revocation of lease {lease} is proposed again {} µs later in one term",
            now - since
        );
        state.key_of.remove(&before);
    }
    state.key_of.insert(request, (leader, lease));
}

/// Records that a proposal was rejected and is not in the log.
pub fn not_proposed(state: &mut Revocations, request: u64) {
    if let Some(key) = state.key_of.remove(&request) {
        state.undecided.remove(&key);
    }
}

/// Records the outcome of a request on the member that proposed it. Ignores requests other than Keeper's revocations.
///
/// # Panics
/// If two requests have revoked the same lease.
pub fn decided(state: &mut Revocations, request: u64, ok: bool) {
    let Some(key) = state.key_of.remove(&request) else { return };
    state.undecided.remove(&key);
    let (_, lease) = key;
    if ok {
        let first = *state.ended_by.entry(lease).or_insert(request);
        assert_eq!(first, request, "lease {lease} has ended twice");
    } else {
        state.refused.insert(request);
    }
}

/// Records that an incarnation of a member has applied a lease change. The workload never reuses lease ids.
///
/// # Panics
/// If that incarnation has already applied the revocation of the lease.
pub fn changed(state: &mut Revocations, incarnation: (usize, u32), change: &LeaseChange) {
    match *change {
        LeaseChange::Revoked { id } => {
            assert!(
                state.reported.insert((incarnation, id)),
                "m{} reports the revocation of lease {id} twice",
                incarnation.0
            );
        }
        LeaseChange::Granted { id, .. } => {
            assert!(!state.reported.contains(&(incarnation, id)), "lease {id} was granted after its end");
        }
        LeaseChange::Checkpointed { .. } => {}
    }
}

/// Compares the outcome of a revocation with the model, which must be in the state just before `request`.
///
/// # Panics
/// If revoking a missing lease succeeded, or revoking an existing one failed.
pub fn check(state: &Revocations, model: &Model, id: u64, request: &InternalRaftRequest) {
    let Some(revoke) = &request.lease_revoke else { return };
    let exists = model.leases.contains_key(&revoke.id);
    if state.ended_by.get(&revoke.id) == Some(&id) {
        assert!(exists, "lease {} ended twice, by {id:x} the second time", revoke.id);
    }
    if state.refused.contains(&id) {
        assert!(!exists || model.is_corrupt(), "request {id:x} failed to revoke existing lease {}", revoke.id);
    }
}

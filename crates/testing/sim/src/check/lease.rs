//! Checks that no lease ends early unless a client revokes it.

use crate::check::record::Record;
use crate::time::{Micros, TICK};
use store::LeaseChange;

/// Records a confirmed renewal. The TTL counts from `then`: the time of the request, or an election timeout before the
/// response if that is later (`docs/decisions/007-renewals.md`).
///
/// # Panics
/// If any member had applied the revocation before the renewal's read round started.
pub fn renewed(record: &mut Record, then: Micros, id: i64, ttl_seconds: i64, had_ended: bool) {
    assert!(!had_ended, "lease {id} was renewed for {ttl_seconds} s after its revocation");
    record.counts.renewals += 1;
    // A late renewal reports a shorter TTL.
    let promises = record.leases.get(&id).copied().into_iter().chain([(then, ttl_seconds)]);
    let longest = promises.max_by_key(|&(since, ttl)| since + min_lifetime(record, ttl));
    record.leases.extend(longest.map(|longest| (id, longest)));
}

/// Whether no member has applied the revocation of a lease, and its TTL has not passed since the last grant or renewal.
pub fn is_alive(record: &Record, now: Micros, id: i64) -> bool {
    let has_time =
        |&(since, ttl_seconds): &(Micros, i64)| now.saturating_sub(since) < min_lifetime(record, ttl_seconds);
    !record.ended.contains(&id) && record.leases.get(&id).is_some_and(has_time)
}

/// Checks a response that reports a lease as expired.
///
/// # Panics
/// If the lease [was alive](is_alive) when the leader looked it up.
pub fn reported_expired(id: i64, was_alive: bool) {
    assert!(!was_alive, "lease {id} was reported as expired before its TTL had passed since its last renewal");
}

/// Checks the request that has revoked a lease in the model.
///
/// # Panics
/// If the lease ended early, although the revocations of clients were refused.
pub fn revoked(record: &Record, id: i64, request: u64) {
    let by_client = record.revocations.contains(&request);
    assert!(by_client || !record.ended_early.contains(&id), "lease {id} expired early after a refused revocation");
}

/// The minimum lifetime of a lease, measured with the fastest clock of the run.
fn min_lifetime(record: &Record, ttl_seconds: i64) -> Micros {
    ttl_seconds as u64 * 1_000_000 * record.fastest_tick / TICK
}

/// Records that a member has applied a lease change at `now`.
///
/// # Panics
/// If a lease ends early.
pub fn changed(record: &mut Record, now: Micros, change: &LeaseChange) {
    match *change {
        LeaseChange::Granted { id, ttl_seconds } => {
            record.leases.entry(id).or_insert((now, ttl_seconds));
        }
        LeaseChange::Revoked { id } => {
            record.ended.insert(id);
            let Some((granted, ttl_seconds)) = record.leases.get(&id).copied() else { return };
            let age = now.saturating_sub(granted);
            let least = min_lifetime(record, ttl_seconds);
            // The entry is committed, so the record shows whether a client requested the revocation.
            if age < least && record.ended_by.get(&id).is_some_and(|request| record.revocations.contains(request)) {
                record.ended_early.insert(id);
                return;
            }
            assert!(age >= least, "lease {id} of {ttl_seconds} s ended {age} µs after it was granted or renewed");
        }
        LeaseChange::Checkpointed { .. } => {}
    }
}

//! Lease checks. A grant gives at least the requested TTL, and a prompt renewal the granted TTL. No lease expires early
//! or is renewed after its end. Revoking a lease deletes its keys. No leased key remains after quiescence.

use super::committed::Committed;
use super::replay::Replayed;
use crate::history::{ALL, History, Nanos, Op, Outcome, Request, Response};
use proto::etcdserverpb::RangeRequest;
use sim::model::Model;
use std::collections::BTreeMap;

const SECOND: Nanos = 1_000_000_000;
/// The default, which all members use.
const ELECTION_TIMEOUT: Nanos = SECOND;

/// Checks all leases. The time of expiry is known only for leases that had keys.
pub fn check(history: &History, committed: &Committed, replayed: &Replayed, violations: &mut Vec<String>) {
    let mut by_lease: BTreeMap<i64, Vec<&Op>> = BTreeMap::new();
    for op in &history.ops {
        let id = match &op.request {
            Request::Grant(grant) => grant.id,
            Request::Renew(id) | Request::Revoke(id) => *id,
            _ => continue,
        };
        by_lease.entry(id).or_default().push(op);
    }
    for (&id, ops) in &by_lease {
        check_ttls(id, ops, violations);
        let revoked = ops.iter().filter(|op| matches!(op.outcome, Outcome::Answered(Response::Revoke(_))));
        let revoked = revoked.map(|op| op.end).min();
        let end = replayed.ends.get(&id).and_then(|&revision| committed.known(revision));
        if let Some(gone) = revoked.into_iter().chain(end).min() {
            renewed_since(gone, id, ops, violations);
        }
    }
    check_no_leased_keys(history, &replayed.model, violations);
    for (id, &revision) in &replayed.ends {
        let Some(known) = committed.known(revision) else { continue };
        let ops = by_lease.get(id).map_or(&[][..], Vec::as_slice);
        for op in ops {
            if let (Request::Revoke(_), Outcome::Answered(Response::Revoke(header))) = (&op.request, &op.outcome)
                && header.revision < revision
            {
                violations.push(format!("lease {id:x} was revoked, but its keys existed until {revision}:\n  {op}"));
            }
        }
        // Refused revocations count too: a client retries after a lost response, and the lease is gone by then.
        if ops.iter().any(|op| matches!(op.request, Request::Revoke(_)) && op.begin < known) {
            continue;
        }
        for op in ops {
            let seconds = match &op.outcome {
                Outcome::Answered(Response::Grant(response)) => response.ttl,
                Outcome::Answered(Response::Renew(response)) => response.ttl,
                _ => continue,
            };
            // The TTL starts when a member receives the request, which is after `op.begin`.
            let deadline = op.begin + seconds.unsigned_abs() * SECOND;
            if seconds > 0 && known < deadline {
                let early = (deadline - known) as f64 / 1e9;
                violations.push(format!(
                    "lease {id:x} ended {early:.3} s early, at revision {revision}, known {:.6} s after the start:\n  {op}",
                    known as f64 / 1e9
                ));
            }
        }
    }
}

/// No renewal may succeed after the end of the lease was observed.
fn renewed_since(gone: Nanos, id: i64, ops: &[&Op], violations: &mut Vec<String>) {
    for op in ops.iter().filter(|op| op.begin > gone) {
        if let Outcome::Answered(Response::Renew(response)) = &op.outcome
            && response.ttl > 0
        {
            violations.push(format!("lease {id:x} was renewed after it was known to have ended:\n  {op}"));
        }
    }
}

/// Reports keys that outlive their lease. The final replays run after all leases have expired.
fn check_no_leased_keys(history: &History, model: &Model, violations: &mut Vec<String>) {
    if !history.watches.iter().any(|watch| watch.is_replay) {
        return;
    }
    let all = RangeRequest { key: ALL.to_vec().into(), range_end: ALL.to_vec().into(), ..RangeRequest::default() };
    let kvs = model.range(&all).map_or_else(|_| Vec::new(), |response| response.kvs);
    for kv in kvs.iter().filter(|kv| kv.lease != 0) {
        let (key, lease) = (String::from_utf8_lossy(&kv.key), kv.lease);
        violations.push(format!("key {key:?} still exists after quiescence, but lease {lease:x} has ended"));
    }
}

/// The granted TTL is at least the requested one. A renewal returns the granted TTL, or 0 if the lease has ended.
/// It may deduct the time that it took beyond one election timeout (`docs/decisions/007-renewals.md`).
fn check_ttls(id: i64, ops: &[&Op], violations: &mut Vec<String>) {
    let mut granted = None;
    for op in ops {
        if let (Request::Grant(asked), Outcome::Answered(Response::Grant(response))) = (&op.request, &op.outcome) {
            granted = Some(response.ttl);
            if response.ttl < asked.ttl {
                violations
                    .push(format!("lease {id:x} was granted for {} s, less than requested:\n  {op}", response.ttl));
            }
        }
    }
    let Some(granted) = granted else { return };
    for op in ops {
        if let Outcome::Answered(Response::Renew(response)) = &op.outcome
            && !(granted - late_seconds(op)..=granted).contains(&response.ttl)
            && response.ttl != 0
        {
            violations.push(format!("lease {id:x} was granted for {granted} s, but renewed with another TTL:\n  {op}"));
        }
    }
}

fn late_seconds(op: &Op) -> i64 {
    (op.end - op.begin).saturating_sub(ELECTION_TIMEOUT).div_ceil(SECOND) as i64
}

//! Real-time order: an operation that begins after a revision was observed is ordered after it, and sees it.

use super::committed::Committed;
use super::owners::{Owner, Owners};
use crate::history::{History, Request};

/// Checks every write that took effect and every linearizable read, grant and revocation.
pub fn check(history: &History, committed: &Committed, owners: &Owners, violations: &mut Vec<String>) {
    for (&revision, owner) in &owners.of {
        let Owner::Op(index) = owner else { continue };
        let op = &history.ops[*index];
        let floor = committed.floor(op.begin);
        if revision <= floor {
            violations.push(format!(
                "revision {floor} was known before this began, and it took effect at {revision}:\n  {op}"
            ));
        }
    }
    for op in history.ops.iter().filter(|op| !op.changed()) {
        let linearizable = match &op.request {
            Request::Range(request) => !request.serializable,
            Request::Txn(_) | Request::Delete(_) | Request::Grant(_) | Request::Revoke(_) => true,
            _ => false,
        };
        let (true, Some(revision)) = (linearizable, op.revision()) else { continue };
        let floor = committed.floor(op.begin);
        if revision < floor {
            violations.push(format!(
                "revision {floor} was known before this began, and it was answered at revision {revision}:\n  {op}"
            ));
        }
    }
}

//! Admission checks for alarms and the quota. They run before any state changes.
//!
//! Alarms are replicated, so every member refuses the same entries. The quota is local to a member. It changes the
//! response to an entry but never its effect, because the other members apply the entry too (etcd `apply.go`,
//! `quota.go`).

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest};

use crate::alarm::{AlarmKind, Alarms};
use crate::command::Command;
use crate::refusal::Refusal;

/// The quota cost of a put in addition to its key and value.
const PUT_OVERHEAD_BYTES: u64 = 256;
/// The quota cost of a lease.
const LEASE_BYTES: u64 = 64;

/// Checks a command against the active alarms.
pub(crate) fn admit(alarms: &Alarms, command: &Command) -> Result<(), Refusal> {
    if alarms.is_empty() {
        return Ok(());
    }
    if alarms.any(AlarmKind::CORRUPT) && touches_keys(command) {
        return Err(Refusal::Corrupt);
    }
    if alarms.any(AlarmKind::NO_SPACE) && grows(command) {
        return Err(Refusal::NoSpace);
    }
    Ok(())
}

/// Whether a NOSPACE alarm refuses the command. It refuses everything with a quota cost, including puts in nested txns
/// (etcd `capped.go`).
fn grows(command: &Command) -> bool {
    cost_bytes(command) > 0
}

/// Whether etcd versions disagree about this txn during a NOSPACE alarm. Before 3.5.33, 3.6.14 and 3.7.1, etcd checks
/// only the puts of the outermost txn, and applies a txn whose puts are all nested. Such an entry would make members
/// diverge.
pub(crate) fn would_diverge(alarms: &Alarms, request: &TxnRequest) -> bool {
    let is_put = |operation: &RequestOp| matches!(operation.request, Some(Request::RequestPut(_)));
    alarms.any(AlarmKind::NO_SPACE)
        && !request.success.iter().chain(&request.failure).any(is_put)
        && txn_bytes(request) > 0
}

fn touches_keys(command: &Command) -> bool {
    matches!(
        command,
        Command::Range(_)
            | Command::Put(_)
            | Command::DeleteRange(_)
            | Command::Txn(_)
            | Command::Compaction(_)
            | Command::LeaseGrant { .. }
            | Command::LeaseRevoke(_)
    )
}

/// The quota cost of a command: the most it can add to the store. The formula is etcd's, and also counts nested txns so
/// that they cannot bypass the quota.
pub(crate) fn cost_bytes(command: &Command) -> u64 {
    match command {
        Command::Put(request) => put_bytes(request),
        Command::Txn(request) => txn_bytes(request),
        Command::LeaseGrant { .. } => LEASE_BYTES,
        _ => 0,
    }
}

/// The quota cost of a request before it is proposed. It equals the cost that Store computes when applying it.
pub fn request_cost_bytes(request: &InternalRaftRequest) -> u64 {
    match request {
        InternalRaftRequest { put: Some(put), .. } => put_bytes(put),
        InternalRaftRequest { txn: Some(txn), .. } => txn_bytes(txn),
        InternalRaftRequest { lease_grant: Some(_), .. } => LEASE_BYTES,
        _ => 0,
    }
}

fn put_bytes(request: &PutRequest) -> u64 {
    PUT_OVERHEAD_BYTES + request.key.len() as u64 + request.value.len() as u64
}

/// The cost of the more expensive branch, including nested txns.
fn txn_bytes(request: &TxnRequest) -> u64 {
    let branch = |operations: &[RequestOp]| -> u64 {
        operations
            .iter()
            .map(|operation| match &operation.request {
                Some(Request::RequestPut(request)) => put_bytes(request),
                Some(Request::RequestTxn(request)) => txn_bytes(request),
                _ => 0,
            })
            .sum()
    };
    branch(&request.success).max(branch(&request.failure))
}

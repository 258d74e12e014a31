//! Decides whether entries are cheap: applying them reads nothing, and takes no longer than a few puts.
//!
//! Such entries may be applied on a thread that must stay responsive. They include the txns with which Kubernetes
//! creates, updates and deletes an object.

use proto::etcdserverpb::compare::CompareTarget;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp};

use crate::command::{self, Command};
use crate::entry::{Entry, EntryKind};
use crate::ids::LeaseId;
use crate::read_context::known_lease;
use crate::state::State;

/// The limits of a cheap batch.
const ENTRIES_MAX: usize = 4;
const BYTES_MAX: usize = 16 << 10;
/// The limit of the compares and operations of a txn.
const PARTS_MAX: usize = 4;
/// The most keys of a lease whose permissions are checked.
const LEASE_KEYS_MAX: usize = 32;

/// Whether these entries are cheap in this state. A malformed entry is not.
pub(crate) fn are_cheap(state: &State, entries: &[Entry]) -> bool {
    entries.len() <= ENTRIES_MAX
        && entries.iter().map(|entry| entry.data.len()).sum::<usize>() <= BYTES_MAX
        && entries.iter().all(|entry| entry.kind == EntryKind::Normal && is_cheap(state, entry))
}

fn is_cheap(state: &State, entry: &Entry) -> bool {
    match command::decode(&entry.data) {
        Ok((_, _, Command::Put(put))) => is_cheap_put(state, &put),
        Ok((_, _, Command::Txn(txn))) => {
            txn.compare.len() + txn.success.len() + txn.failure.len() <= PARTS_MAX
                && txn.compare.iter().all(is_cheap_compare)
                && txn.success.iter().chain(&txn.failure).all(|operation| is_cheap_operation(state, operation))
        }
        _ => entry.data.is_empty(),
    }
}

fn is_cheap_compare(compare: &Compare) -> bool {
    compare.range_end.is_empty() && !matches!(compare.target(), CompareTarget::Value | CompareTarget::Lease)
}

fn is_cheap_operation(state: &State, operation: &RequestOp) -> bool {
    match &operation.request {
        Some(Request::RequestPut(put)) => is_cheap_put(state, put),
        // Its record is read later, unless it is in memory.
        Some(Request::RequestRange(range)) => *range == RangeRequest { key: range.key.clone(), ..Default::default() },
        Some(Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, .. })) => {
            range_end.is_empty() && knows_lease(state, key)
        }
        Some(Request::RequestTxn(_)) | None => false,
    }
}

fn is_cheap_put(state: &State, put: &PutRequest) -> bool {
    !put.ignore_value && !put.ignore_lease && knows_lease(state, &put.key) && is_quickly_checked(state, put.lease)
}

/// Otherwise a write reads the record of the key, to detach it from its lease.
fn knows_lease(state: &State, key: &[u8]) -> bool {
    state.keys.get(key).is_none_or(|head| known_lease(&head).is_some())
}

/// Attaching a key to a lease needs permission for each key that the lease already has.
fn is_quickly_checked(state: &State, id: LeaseId) -> bool {
    !state.auth.is_enabled() || state.leases.get(id).is_none_or(|lease| lease.key_count() <= LEASE_KEYS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Index, Term};
    use bytes::Bytes;
    use prost::Message;
    use proto::etcdserverpb::{InternalRaftRequest, TxnRequest};

    const KEY: Bytes = Bytes::from_static(b"key");

    fn entry(data: impl Into<Bytes>) -> Entry {
        Entry { index: Index(1), term: Term(1), kind: EntryKind::Normal, data: data.into() }
    }

    fn put(put: PutRequest) -> Entry {
        entry(InternalRaftRequest { put: Some(PutRequest { key: KEY, ..put }), ..Default::default() }.encode_to_vec())
    }

    fn txn(target: CompareTarget, operations: Vec<Request>) -> Entry {
        let compare = vec![Compare { key: KEY, target: target.into(), ..Default::default() }];
        let failure = operations.into_iter().map(|request| RequestOp { request: Some(request) }).collect();
        let txn = TxnRequest { compare, failure, ..Default::default() };
        entry(InternalRaftRequest { txn: Some(txn), ..Default::default() }.encode_to_vec())
    }

    #[test]
    fn puts_and_short_txns_of_single_keys_are_cheap() {
        let state = State::new();
        let get = |range: RangeRequest| Request::RequestRange(RangeRequest { key: KEY, ..range });
        let delete = |range_end| Request::RequestDeleteRange(DeleteRangeRequest { key: KEY, range_end, prev_kv: true });
        let plain = put(PutRequest { lease: 7, prev_kv: true, ..Default::default() });
        let guarded = txn(CompareTarget::Mod, vec![get(Default::default()), delete(Bytes::new())]);
        assert!(are_cheap(&state, &[plain.clone(), guarded, entry("")]));
        assert!(!are_cheap(&state, &vec![plain.clone(); ENTRIES_MAX + 1]));
        for long in [
            put(PutRequest { ignore_value: true, ..Default::default() }),
            put(PutRequest { ignore_lease: true, ..Default::default() }),
            put(PutRequest { value: vec![0; BYTES_MAX].into(), ..Default::default() }),
            txn(CompareTarget::Value, Vec::new()),
            txn(CompareTarget::Mod, vec![get(RangeRequest { range_end: KEY, ..Default::default() })]),
            txn(CompareTarget::Mod, vec![get(RangeRequest { keys_only: true, revision: 1, ..Default::default() })]),
            txn(CompareTarget::Mod, vec![delete(KEY)]),
            txn(CompareTarget::Mod, vec![delete(Bytes::new()); PARTS_MAX]),
            txn(CompareTarget::Mod, vec![Request::RequestTxn(Default::default())]),
            entry(&b"\x22\x7f"[..]),
            Entry { kind: EntryKind::ConfChange, ..entry("") },
        ] {
            assert!(!are_cheap(&state, &[plain.clone(), long]));
        }
    }
}

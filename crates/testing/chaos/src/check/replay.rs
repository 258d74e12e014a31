//! Replays the committed changes on the simulator's model of etcd. Each change must match its request, each response
//! must match the model's, and each read must return the state at its revision.

use super::committed::Committed;
use super::owners::{Owner, Owners};
use crate::history::{History, Op, Outcome, Request, Response};
use proto::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest, RangeResponse, ResponseHeader};
use proto::mvccpb::event::EventType;
use proto::mvccpb::{Event, KeyValue};
use sim::model::{Change, Model, ModelResponse};
use std::collections::BTreeMap;

/// The result of a replay.
pub struct Replayed {
    /// The model at the point where the replay stopped.
    pub model: Model,
    /// The revision at which the keys of each lease were deleted.
    pub ends: BTreeMap<i64, i64>,
    /// How many reads were compared.
    pub reads: usize,
}

/// Replays to the end, or until the model diverges from the history.
pub fn replay(history: &History, committed: &Committed, owners: &mut Owners, violations: &mut Vec<String>) -> Replayed {
    let mut replayed = Replayed { model: Model::default(), ends: BTreeMap::new(), reads: 0 };
    for op in &history.ops {
        if let Request::Grant(grant) = &op.request {
            // Grants have no revision, so all are applied first. A lease only has to exist while keys are attached to
            // it.
            let _ = replayed.model.apply(&InternalRaftRequest { lease_grant: Some(*grant), ..Default::default() });
        }
    }
    let mut reads = reads_by_revision(history);
    read_all(&mut replayed, reads.remove(&1).unwrap_or_default(), violations);
    for (&revision, events) in &committed.events {
        let owner = owners
            .of
            .get(&revision)
            .copied()
            .or_else(|| infer_owner(&replayed.model, revision, events, owners, history));
        let Some(owner) = owner else {
            violations.push(format!("revision {revision} matches no request: {events:?}"));
            return replayed;
        };
        owners.of.insert(revision, owner);
        if let Err(message) = apply(&mut replayed, revision, owner, events, history) {
            violations.push(message);
            return replayed;
        }
        read_all(&mut replayed, reads.remove(&revision).unwrap_or_default(), violations);
        if replayed.model.revision != revision {
            return replayed;
        }
    }
    for (revision, op) in reads.into_iter().filter_map(|(revision, ops)| Some((revision, *ops.first()?))) {
        violations.push(format!("a response reports the uncommitted revision {revision}:\n  {op}"));
    }
    replayed
}

/// Requests that changed nothing: reads, transactions and deletions without effect.
fn reads_by_revision(history: &History) -> BTreeMap<i64, Vec<&Op>> {
    let mut reads: BTreeMap<i64, Vec<&Op>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| !op.changed()) {
        if let (Request::Range(_) | Request::Txn(_) | Request::Delete(_), Some(revision)) = (&op.request, op.revision())
        {
            reads.entry(revision).or_default().push(op);
        }
    }
    reads
}

/// Infers the owner of deletions without a response: a lease if all keys were attached to it, otherwise the earliest
/// unanswered deletion of the key.
fn infer_owner(
    model: &Model,
    revision: i64,
    events: &[Event],
    owners: &mut Owners,
    history: &History,
) -> Option<Owner> {
    let mut leases = events.iter().map(|event| {
        let key = &event.kv.as_ref()?.key;
        Some(model.kv_at(key, revision - 1)?.lease)
    });
    let first = leases.next()??;
    if first != 0 && leases.all(|lease| lease == Some(first)) {
        return Some(Owner::Lease(first));
    }
    let [event] = events else { return None };
    let key = &event.kv.as_ref()?.key;
    let index = owners.take_deletion(key)?;
    assert!(matches!(history.ops[index].request, Request::Delete(_)));
    Some(Owner::Op(index))
}

fn apply(
    replayed: &mut Replayed,
    revision: i64,
    owner: Owner,
    events: &[Event],
    history: &History,
) -> Result<(), String> {
    let model = &mut replayed.model;
    let before = model.changes.len();
    let raft_request = match owner {
        Owner::Op(index) => raft_request(&history.ops[index].request),
        Owner::Lease(id) => {
            if let Some(other) = replayed.ends.insert(id, revision) {
                return Err(format!(
                    "the keys of lease {id:x} were deleted at revision {other}, and again at {revision}"
                ));
            }
            InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id }), ..Default::default() }
        }
    };
    let with_owner = |message: String| match owner {
        Owner::Op(index) => format!("{message}\n  {}", history.ops[index]),
        Owner::Lease(id) => format!("{message}\n  the end of lease {id:x}"),
    };
    let result = model.apply(&raft_request);
    let changes = &model.changes[before..];
    if model.revision != revision || !same(changes, events) {
        return Err(with_owner(format!(
            "revision {revision} is {events:?}, but the request produces {changes:?} ({result:?})"
        )));
    }
    let Owner::Op(index) = owner else { return Ok(()) };
    match (&history.ops[index].outcome, result) {
        (Outcome::Answered(response), Ok(result)) if !matches_model(response, &result) => {
            Err(with_owner(format!("the answer at revision {revision} should be {result:?}")))
        }
        _ => Ok(()),
    }
}

/// Compares reads with the model's current state.
fn read_all(replayed: &mut Replayed, ops: Vec<&Op>, violations: &mut Vec<String>) {
    let model = &mut replayed.model;
    let revision = model.revision;
    for op in ops {
        replayed.reads += 1;
        let Outcome::Answered(response) = &op.outcome else { continue };
        let is_correct = match (&op.request, response) {
            (Request::Range(request), Response::Range(got)) => {
                let expected = model.range(request);
                let got = RangeResponse { header: only_revision(got.header.as_ref()), ..got.clone() };
                expected.as_ref().is_ok_and(|expected| *expected == got)
            }
            _ => {
                let result = model.apply(&raft_request(&op.request));
                result.is_ok_and(|result| matches_model(response, &result))
            }
        };
        if !is_correct {
            let state: Vec<(i64, KeyValue)> = match &op.request {
                Request::Range(request) => {
                    let kvs = model.range(request).map(|response| response.kvs).unwrap_or_default();
                    kvs.into_iter().map(|kv| (kv.mod_revision, kv)).collect()
                }
                _ => Vec::new(),
            };
            violations.push(format!("a read at revision {revision} differs from the model, {state:?}:\n  {op}"));
        }
        if model.revision != revision {
            violations.push(format!("a request was answered as if it changed nothing at revision {revision}:\n  {op}"));
            return;
        }
    }
}

fn raft_request(request: &Request) -> InternalRaftRequest {
    let mut raft_request = InternalRaftRequest::default();
    match request {
        Request::Put(request) => raft_request.put = Some(request.clone()),
        Request::Delete(request) => raft_request.delete_range = Some(request.clone()),
        Request::Txn(request) => raft_request.txn = Some(request.clone()),
        Request::Grant(request) => raft_request.lease_grant = Some(*request),
        Request::Revoke(id) => raft_request.lease_revoke = Some(LeaseRevokeRequest { id: *id }),
        Request::Range(_) | Request::Renew(_) => {}
    }
    raft_request
}

/// Whether the model's changes equal the events.
fn same(changes: &[Change], events: &[Event]) -> bool {
    changes.len() == events.len()
        && changes.iter().zip(events).all(|(change, event)| {
            let Some(kv) = &event.kv else { return false };
            match &change.after {
                Some(after) => event.r#type() == EventType::Put && after == kv,
                None => {
                    event.r#type() == EventType::Delete && kv.key == change.key && kv.mod_revision == change.revision
                }
            }
        })
}

/// Whether a response equals the model's. Only the revision of the outer header is compared: the other fields depend on
/// the member.
fn matches_model(response: &Response, result: &ModelResponse) -> bool {
    match (response, result) {
        (Response::Put(got), ModelResponse::Put(expected)) => {
            let mut got = got.clone();
            got.header = only_revision(got.header.as_ref());
            got == *expected
        }
        (Response::Delete(got), ModelResponse::Delete(expected)) => {
            let mut got = got.clone();
            got.header = only_revision(got.header.as_ref());
            got == *expected
        }
        (Response::Txn(got), ModelResponse::Txn(expected)) => {
            let mut got = got.clone();
            got.header = only_revision(got.header.as_ref());
            got == *expected
        }
        _ => false,
    }
}

fn only_revision(header: Option<&ResponseHeader>) -> Option<ResponseHeader> {
    header.map(|header| ResponseHeader { revision: header.revision, ..ResponseHeader::default() })
}

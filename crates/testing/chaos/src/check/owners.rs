//! Maps each revision to its owner: the request or lease that caused it. Responses contain the revision. Unanswered
//! writes are identified by their values, which are unique.

use super::committed::Committed;
use crate::history::{History, Op, Outcome, Request};
use bytes::Bytes;
use proto::etcdserverpb::{TxnRequest, request_op};
use proto::mvccpb::Event;
use proto::mvccpb::event::EventType;
use std::collections::BTreeMap;

/// The cause of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The request with this index in the history.
    Op(usize),
    /// A lease that expired or was revoked.
    Lease(i64),
}

/// The owners that are known before the replay, by revision.
#[derive(Debug, Default)]
pub struct Owners {
    /// By revision.
    pub of: BTreeMap<i64, Owner>,
    /// Unanswered deletions by key, the earliest last.
    deletions: BTreeMap<Bytes, Vec<usize>>,
}

impl Owners {
    /// Finds owners. Returns them, and how many acknowledged writes are lost.
    pub fn of(history: &History, committed: &Committed, violations: &mut Vec<String>) -> (Owners, usize) {
        let (mut owners, mut lost) = (Owners::default(), 0);
        for (index, op) in history.ops.iter().enumerate().filter(|(_, op)| op.changed()) {
            let revision = op.revision().unwrap_or(0);
            if let Some(Owner::Op(other)) = owners.of.insert(revision, Owner::Op(index)) {
                violations
                    .push(format!("revision {revision} was answered twice, to\n  {}\n  {op}", history.ops[other]));
            }
            let events = committed.events.get(&revision).map_or(&[][..], Vec::as_slice);
            if !contains_write(op, events) {
                lost += 1;
                violations.push(format!(
                    "an acknowledged write is lost: revision {revision} should contain it, but is {events:?}\n  {op}"
                ));
            }
        }
        owners.find_by_value(history, committed, violations);
        for (index, op) in history.ops.iter().enumerate() {
            if let (Request::Delete(request), Outcome::Unknown(_)) = (&op.request, &op.outcome) {
                owners.deletions.entry(request.key.clone()).or_default().push(index);
            }
        }
        for indexes in owners.deletions.values_mut() {
            indexes.sort_by_key(|&index| std::cmp::Reverse(history.ops[index].begin));
        }
        (owners, lost)
    }

    fn find_by_value(&mut self, history: &History, committed: &Committed, violations: &mut Vec<String>) {
        let mut writer_of: BTreeMap<&Bytes, usize> = BTreeMap::new();
        for (index, op) in history.ops.iter().enumerate() {
            written(&op.request, |value| {
                writer_of.insert(value, index);
            });
        }
        let mut revision_of: BTreeMap<usize, i64> = BTreeMap::new();
        for (&revision, events) in &committed.events {
            let puts = events.iter().filter(|event| event.r#type() == EventType::Put);
            for event in puts {
                let Some(kv) = &event.kv else { continue };
                let Some(&index) = writer_of.get(&kv.value) else {
                    violations.push(format!("revision {revision} matches no write: {event:?}"));
                    continue;
                };
                let op = &history.ops[index];
                if let Some(other) = revision_of.insert(index, revision)
                    && other != revision
                {
                    violations.push(format!("a write took effect twice, at revisions {other} and {revision}:\n  {op}"));
                }
                match (&op.outcome, op.revision()) {
                    (Outcome::Refused(message), _) => {
                        violations
                            .push(format!("a write was refused ({message}) and took effect at {revision}:\n  {op}"));
                    }
                    (Outcome::Answered(_), answered) if answered != Some(revision) => {
                        violations
                            .push(format!("a write was answered with {answered:?}, and is at {revision}:\n  {op}"));
                    }
                    _ => {}
                }
                self.of.entry(revision).or_insert(Owner::Op(index));
            }
        }
    }

    /// Takes the earliest unanswered deletion of this key. If any of them satisfies real-time order, the earliest does.
    pub fn take_deletion(&mut self, key: &Bytes) -> Option<usize> {
        self.deletions.get_mut(key)?.pop()
    }
}

/// The values that a request may write.
fn written<'a>(request: &'a Request, mut found: impl FnMut(&'a Bytes)) {
    match request {
        Request::Put(put) => found(&put.value),
        Request::Txn(txn) => puts(txn).for_each(|(_, value)| found(value)),
        _ => {}
    }
}

fn puts(txn: &TxnRequest) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    txn.success.iter().chain(&txn.failure).filter_map(|op| match &op.request {
        Some(request_op::Request::RequestPut(put)) => Some((&put.key, &put.value)),
        _ => None,
    })
}

/// Whether `events` contain the change of an acknowledged write.
fn contains_write(op: &Op, events: &[Event]) -> bool {
    let has = |key: &Bytes, value: Option<&Bytes>| {
        events.iter().filter_map(|event| Some((event, event.kv.as_ref()?))).any(|(event, kv)| match value {
            Some(value) => event.r#type() == EventType::Put && kv.key == key && kv.value == value,
            None => event.r#type() == EventType::Delete && kv.key == key,
        })
    };
    match &op.request {
        Request::Put(put) => has(&put.key, Some(&put.value)),
        Request::Delete(delete) => has(&delete.key, None),
        Request::Txn(txn) => puts(txn).any(|(key, value)| has(key, Some(value))),
        _ => true,
    }
}

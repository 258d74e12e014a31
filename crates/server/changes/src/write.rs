//! Writes previewed changes.
//!
//! Each write is guarded by the revision that the preview has shown, so no concurrent change is overwritten.

use std::io;
use std::iter::Peekable;
use std::ops::RangeInclusive;

use bytes::Bytes;
use inspect::words::{count, grouped};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Code, ErrorKind};

use crate::change::{Change, name};
use crate::record::Line;

/// The limits of one txn. They are below the defaults of `--max-txn-ops` and `--max-request-bytes`.
const TXN_KEYS_MAX: usize = 128;
const TXN_BYTES_MAX: usize = 1 << 20;

/// The number of batches that are tried before a write. Trying all would double the time of a large load.
const REHEARSED_BATCHES_MAX: usize = 100;

/// How much of a plan is tried.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Rehearsal {
    /// The first batches, the largest change and the last one.
    Samples,
    /// All batches, for a run that writes nothing.
    All,
}

/// Why not all changes were made. `done` is a text such as `3 of 5 keys were reverted`.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// A key no longer has the version of the preview. A new preview can succeed.
    #[error("a key has changed since the preview; {done}")]
    Conflict {
        /// The changes that were made.
        done: String,
    },
    /// The values do not fit the cluster. No txn was sent.
    #[error(
        "this writes {} bytes, but only {} are free below the quota; nothing was changed. Compact the history, delete \
         keys, or raise --quota-backend-bytes",
        grouped(*needed),
        grouped(*free)
    )]
    Quota {
        /// The size of the keys and values.
        needed: u64,
        /// What the member reports.
        free: u64,
    },
    /// The cluster would refuse a txn. None was sent.
    #[error("{text}")]
    Rehearsal {
        /// The refusal.
        source: quorate_client::Error,
        /// The refusal with the keys that it concerns.
        text: String,
    },
    /// The cluster has refused a txn, which therefore had no effect.
    #[error("{source}; {done}")]
    Refused {
        /// The refusal.
        source: quorate_client::Error,
        /// The changes that were made.
        done: String,
    },
    /// The record for an undo cannot be continued, so the next txn was not sent.
    #[error("{source}; {done}")]
    Unrecorded {
        /// The failure.
        source: io::Error,
        /// The changes that were made.
        done: String,
    },
    /// A txn has failed, and may still have taken effect.
    #[error("{source}; at least {done}")]
    Uncertain {
        /// The failure.
        source: quorate_client::Error,
        /// The changes before that txn.
        done: String,
    },
}

/// Writes the changes of one preview.
pub struct Writer {
    client: Client,
    /// Further conditions of every txn.
    guards: Vec<Compare>,
    applied: usize,
    txns: usize,
    revisions: Option<RangeInclusive<i64>>,
    /// The end of `3 of 5 keys were reverted`.
    of_all: String,
    keys_max: usize,
}

impl Writer {
    /// For `keys` changes. Messages say that keys were `done`.
    pub fn new(client: Client, keys: usize, done: &str) -> Writer {
        let of_all = format!("of {} were {done}", count(keys as u64, "key"));
        Writer { client, guards: Vec::new(), applied: 0, txns: 0, revisions: None, of_all, keys_max: TXN_KEYS_MAX }
    }

    /// The number of changes that were made.
    pub fn applied(&self) -> usize {
        self.applied
    }

    /// The number of txns that have made them.
    pub fn txns(&self) -> usize {
        self.txns
    }

    /// The revisions of the first and the last of those txns.
    pub fn revisions(&self) -> Option<RangeInclusive<i64>> {
        self.revisions.clone()
    }

    /// Whether no other client has written between those txns.
    pub fn was_alone(&self) -> bool {
        self.revisions().map_or(0, Iterator::count) == self.txns
    }

    /// Makes every later txn also require that `key` still has the version `seen`, or is still missing.
    pub fn guard(&mut self, key: &Bytes, seen: Option<&KeyValue>) {
        self.guards.push(unchanged(key, seen));
    }

    /// Removes the conditions of [`Writer::guard`].
    pub fn clear_guards(&mut self) {
        self.guards.clear();
    }

    /// Takes the changes of the next txn, for a caller that cannot hold all of them at once.
    pub fn batch(&self, changes: &mut Peekable<impl Iterator<Item = Change>>) -> Vec<Change> {
        self.take(changes, repeats_resource)
    }

    /// Takes as many changes as fit a txn, up to one that `is_excluded` from those before it.
    fn take(
        &self,
        changes: &mut Peekable<impl Iterator<Item = Change>>,
        is_excluded: fn(&[Change], &Change) -> bool,
    ) -> Vec<Change> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() + self.guards.len() < self.keys_max
            && let Some(change) = changes.next_if(|next| {
                batch.is_empty() || (bytes + next.size_bytes() <= TXN_BYTES_MAX && !is_excluded(&batch, next))
            })
        {
            bytes += change.size_bytes();
            batch.push(change);
        }
        batch
    }

    /// The txn of one batch.
    pub fn txn(&self, changes: &[Change]) -> TxnRequest {
        let write = |change: &Change| {
            let key = change.key().clone();
            let request = match &change.after {
                Some(old) => Request::RequestPut(PutRequest {
                    key,
                    value: old.value.clone(),
                    lease: old.lease,
                    ..Default::default()
                }),
                None => Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() }),
            };
            RequestOp { request: Some(request) }
        };
        let compare = changes.iter().map(|change| unchanged(change.key(), change.before.as_ref()));
        TxnRequest {
            compare: compare.chain(self.guards.iter().cloned()).collect(),
            success: changes.iter().map(write).collect(),
            failure: Vec::new(),
        }
    }

    /// Whether the changes fit one txn.
    pub fn is_atomic(&self, changes: impl Iterator<Item = Change>) -> bool {
        let mut changes = changes.peekable();
        self.batch(&mut changes);
        changes.peek().is_none()
    }

    /// Finds out whether the cluster accepts the changes from this user, and lowers the size of the batches to what it
    /// accepts. Nothing is written.
    pub async fn rehearse(
        &mut self,
        changes: impl DoubleEndedIterator<Item = Change> + Clone,
        extent: Rehearsal,
    ) -> Result<(), WriteError> {
        self.check_quota(changes.clone()).await?;
        if changes.clone().nth(1).is_some() {
            for change in [changes.clone().max_by_key(Change::size_bytes), changes.clone().next_back()] {
                self.rehearse_batch(change.as_slice()).await?;
            }
        }

        let mut changes = changes.peekable();
        let mut batches = 0;
        while changes.peek().is_some() && (extent == Rehearsal::All || batches < REHEARSED_BATCHES_MAX) {
            let batch = self.take(&mut changes, |_, _| false);
            self.rehearse_batch(&batch).await?;
            batches += 1;
        }
        Ok(())
    }

    /// The cluster checks only each txn, and then refuses the writes of all clients.
    async fn check_quota(&self, changes: impl Iterator<Item = Change>) -> Result<(), WriteError> {
        let needed: usize = changes.filter_map(|change| change.after).map(|kv| kv.key.len() + kv.value.len()).sum();
        if needed <= TXN_BYTES_MAX {
            return Ok(());
        }

        // The user may lack the permission, and etcd 3.5 reports no quota.
        let Ok(status) = self.client.status().await else { return Ok(()) };
        let free = status.db_size_quota.saturating_sub(status.db_size_in_use).max(0).unsigned_abs();
        if status.db_size_quota > 0 && needed as u64 > free {
            return Err(WriteError::Quota { needed: needed as u64, free });
        }
        Ok(())
    }

    async fn rehearse_batch(&mut self, batch: &[Change]) -> Result<(), WriteError> {
        let Err(source) = self.send_blanks(batch).await else { return Ok(()) };
        let first = name(batch[0].key());
        let text = match batch {
            [Change { after: Some(kv), .. }, ..] if is_too_large(&source) => format!(
                "the key {first} with its value of {} bytes is too large ({source}); nothing was changed. Leave it \
                 out, or raise --max-request-bytes of the members and of etcdctl",
                grouped(kv.value.len() as u64),
            ),
            [_, .., last] => format!("{source} for a key from {first} to {}; nothing was changed", name(last.key())),
            _ => format!("{source} for the key {first}; nothing was changed"),
        };
        Err(WriteError::Rehearsal { source, text })
    }

    /// The txns have a condition that never holds, and zeros in place of the values.
    async fn send_blanks(&mut self, batch: &[Change]) -> Result<(), quorate_client::Error> {
        let blank = |change: &Change| Change {
            before: Some(KeyValue { key: change.key().clone(), mod_revision: -1, ..KeyValue::default() }),
            after: change.after.clone().map(|kv| KeyValue { value: vec![0; kv.value.len()].into(), ..kv }),
        };
        let blanks: Vec<Change> = batch.iter().map(blank).collect();
        let mut rest = &blanks[..];
        while !rest.is_empty() {
            let keys = rest.len().min(self.keys_max - self.guards.len());
            match self.client.txn(self.txn(&rest[..keys])).await {
                Ok(_) => rest = &rest[keys..],
                Err(error) if keys > 1 && is_too_large(&error) => self.keys_max = keys / 2 + self.guards.len(),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Makes changes in their order, in as few txns as possible. `progress` gets a text before each txn, and `record`
    /// gets the lines about it. A txn is sent only after its line is recorded.
    pub async fn write(
        &mut self,
        mut changes: &[Change],
        progress: &dyn Fn(String),
        record: &mut dyn FnMut(Line) -> io::Result<()>,
    ) -> Result<(), WriteError> {
        while !changes.is_empty() {
            let (batch, rest) = changes.split_at(self.batch(&mut changes.iter().cloned().peekable()).len());
            let done = format!("{} {}", grouped(self.applied as u64), self.of_all);
            progress(done.clone());

            if let Err(source) = record(Line::sent(batch)) {
                return Err(WriteError::Unrecorded { source, done });
            }

            // If the outcome is not recorded, an undo finds it in the history.
            let refusal = match self.client.txn(self.txn(batch)).await {
                Ok(response) if response.succeeded => {
                    let revision = response.header.unwrap_or_default().revision;
                    drop(record(Line::Applied(revision)));
                    self.applied += batch.len();
                    self.txns += 1;
                    self.revisions = Some(self.revisions().map_or(revision, |it| *it.start())..=revision);
                    changes = rest;
                    continue;
                }
                Ok(_) => None,
                Err(source) if is_too_large(&source) || is_refusal(&source) => Some(source),
                Err(source) => return Err(WriteError::Uncertain { source, done }),
            };

            drop(record(Line::Failed));
            match refusal {
                None => return Err(WriteError::Conflict { done }),
                // The server has lower limits.
                Some(error) if batch.len() > 1 && is_too_large(&error) => {
                    self.keys_max = batch.len() / 2 + self.guards.len();
                }
                Some(source) => return Err(WriteError::Refused { source, done }),
            }
        }
        Ok(())
    }
}

/// Whether a txn would have two objects of one resource of Kubernetes. The API server ends a watch that falls behind,
/// and its client resumes after the last revision that it has seen. It would never see the second object.
fn repeats_resource(batch: &[Change], next: &Change) -> bool {
    fn resource(change: &Change) -> Option<&[u8]> {
        change.key().strip_prefix(b"/registry/")?.split(|byte| *byte == b'/').next()
    }
    resource(next).is_some_and(|next| batch.iter().any(|change| resource(change) == Some(next)))
}

/// Whether a request exceeds a limit of the client or the cluster.
fn is_too_large(error: &quorate_client::Error) -> bool {
    matches!(error.kind(), ErrorKind::TooManyOperations | ErrorKind::RequestTooLarge | ErrorKind::MessageTooLarge)
}

/// Whether the txn has certainly had no effect.
fn is_refusal(error: &quorate_client::Error) -> bool {
    matches!(error.code(), Some(Code::PermissionDenied | Code::InvalidArgument | Code::ResourceExhausted))
}

/// The condition that a key still has this version, or is still missing.
fn unchanged(key: &Bytes, seen: Option<&KeyValue>) -> Compare {
    Compare {
        key: key.clone(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(seen.map_or(0, |kv| kv.mod_revision))),
        ..Compare::default()
    }
}

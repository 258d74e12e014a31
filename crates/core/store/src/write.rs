//! Builds one revision: the key changes of one entry.
//!
//! Every change updates the batch, the key tree and the key sets of leases. The first change takes the next main
//! revision, and each further one the next sub revision. An entry without changes creates no revision.

use bytes::Bytes;
use disk::DiskFile;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest};

use crate::batch::Batch;
use crate::fault::Fault;
use crate::ids::LeaseId;
use crate::keys::{Head, KeyRange, Keys};
use crate::lease::{Leases, NO_LEASE};
use crate::range::range;
use crate::read_context::ReadContext;
use crate::read_error::ReadError;
use crate::reply::key_value::KeyValueRef;
use crate::reply::{DeleteRangeReply, OpReply, PutReply, RangeReply, TxnReply};
use crate::revision::Revision;
use crate::revlog::log::{Log, is_leased};
use crate::state::State;
use crate::stats::Stats;
use crate::txn::{Operation, Plan};

/// The write transaction of one entry.
#[derive(Debug)]
pub(crate) struct Write<'a, F> {
    state: &'a mut State,
    log: &'a Log<F>,
    batch: &'a mut Batch,
    stats: &'a mut Stats,
    /// The number of changes so far.
    changes: u32,
    /// The keys before the first change. Set only in a txn that may need them, because a clone makes the next change
    /// copy its path.
    before: Option<Keys>,
}

impl<'a, F: DiskFile> Write<'a, F> {
    pub(crate) fn new(
        state: &'a mut State,
        log: &'a Log<F>,
        batch: &'a mut Batch,
        stats: &'a mut Stats,
    ) -> Write<'a, F> {
        Write { state, log, batch, stats, changes: 0, before: None }
    }

    /// The current state, including the changes so far.
    pub(crate) fn context(&self) -> ReadContext<'_, F> {
        ReadContext {
            keys: &self.state.keys,
            log: self.log,
            batch: Some(self.batch),
            counts: None,
            revision: self.revision(),
            compacted: self.state.compacted,
        }
    }

    pub(crate) fn leases(&self) -> &Leases {
        &self.state.leases
    }

    /// The main revision that the current operation sees.
    fn revision(&self) -> i64 {
        self.state.revision + i64::from(self.changes > 0)
    }

    /// Ends the write and returns the store's revision.
    pub(crate) fn end(self) -> i64 {
        let revision = self.revision();
        self.state.revision = revision;
        revision
    }

    /// Allocates the revision of the next change.
    fn next(&mut self) -> Revision {
        let sub = self.changes;
        self.changes += 1;
        Revision { main: self.state.revision + 1, sub }
    }

    /// Executes a validated put. Returns the previous KeyValue if `prev_kv` is set and a response is wanted.
    pub(crate) fn put(&mut self, request: &PutRequest, wants_response: bool) -> Result<Option<Bytes>, Fault> {
        self.stats.puts += 1;
        let old = self.state.keys.get(&request.key);
        let live = old.filter(|head| !head.is_tombstone());
        let reuses_previous = request.ignore_value || request.ignore_lease;
        let old_leased = live.is_some_and(|head| is_leased(head.location));
        let record = match live {
            Some(head) if reuses_previous || old_leased || (request.prev_kv && wants_response) => {
                Some(self.context().record(head.location, head.modified)?)
            }
            // If this txn has deleted the key, `ignore_value` and `ignore_lease` use its state before the txn. (etcd's
            // checks accept this case too, and etcd then exits.)
            None if reuses_previous => self.record_before(&request.key)?,
            _ => None,
        };
        let old_fields = record.as_ref().map(|record| record.change().kv_fields).unwrap_or_default();
        let lease = if request.ignore_lease { old_fields.lease } else { request.lease };
        let value = if request.ignore_value { old_fields.value } else { &request.value };
        let old_lease = if old_leased { old_fields.lease } else { NO_LEASE };
        self.stats.put_bytes += (request.key.len() + value.len()) as u64;

        let revision = self.next();
        let kv = KeyValueRef {
            key: &request.key,
            create_revision: live.map_or(revision.main, |head| head.created),
            mod_revision: revision.main,
            version: live.map_or(1, |head| head.version + 1),
            value,
            lease,
        };
        let location = self.batch.change(false, revision, old.map(|head| head.modified), &kv);
        let head = Head { modified: revision, created: kv.create_revision, version: kv.version, location };
        self.state.keys.insert(&request.key, head);
        self.reattach(&request.key, old_lease, lease);
        Ok(record.filter(|_| request.prev_kv && wants_response && live.is_some()).map(|record| record.kv()))
    }

    /// The record of a key as it was before the first change.
    fn record_before(&self, key: &[u8]) -> Result<Option<crate::revlog::log::Record>, Fault> {
        let head = self.before.as_ref().and_then(|keys| keys.get(key)).filter(|head| !head.is_tombstone());
        head.map(|head| self.context().record(head.location, head.modified)).transpose()
    }

    fn reattach(&mut self, key: &[u8], old: LeaseId, new: LeaseId) {
        if old != NO_LEASE || new != NO_LEASE {
            self.state.leases.reattach(key, old, new);
        }
    }

    /// Deletes a range. Returns the number of deleted keys and, if wanted, their previous KeyValues.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
        wants_response: bool,
    ) -> Result<(i64, Vec<Bytes>), Fault> {
        self.stats.deletes += 1;
        let mut keys: Vec<(Bytes, Head)> = Vec::new();
        match KeyRange::from_wire(&request.key, &request.range_end) {
            KeyRange::One(key) => {
                keys.extend(self.state.keys.get(key).map(|head| (request.key.clone(), head)));
            }
            range => {
                let mut scan = self.state.keys.scan(range).live();
                while let Some((key, head)) = scan.next() {
                    keys.push((Bytes::copy_from_slice(key), head));
                }
            }
        }
        keys.retain(|(_, head)| !head.is_tombstone());
        let mut prev_kvs = Vec::new();
        if request.prev_kv && wants_response {
            for (_, head) in &keys {
                prev_kvs.push(self.context().record(head.location, head.modified)?.kv());
            }
        }
        for (key, head) in &keys {
            if is_leased(head.location) {
                let lease = self.context().record(head.location, head.modified)?.change().kv_fields.lease;
                self.reattach(key, lease, NO_LEASE);
            }
            self.delete_head(key, head);
        }
        Ok((keys.len() as i64, prev_kvs))
    }

    /// Deletes a key of a revoked lease, if it exists. Reads nothing.
    pub(crate) fn delete_detached(&mut self, key: &[u8]) {
        if let Some(head) = self.state.keys.get(key).filter(|head| !head.is_tombstone()) {
            self.delete_head(key, &head);
        }
    }

    fn delete_head(&mut self, key: &[u8], old: &Head) {
        let revision = self.next();
        let kv = KeyValueRef { key, mod_revision: revision.main, ..KeyValueRef::default() };
        let location = self.batch.change(true, revision, Some(old.modified), &kv);
        self.state.keys.insert(key, Head { modified: revision, created: 0, version: 0, location });
    }

    /// Executes a validated txn. Its ranges are skipped if no response is wanted.
    pub(crate) fn execute(&mut self, plan: &Plan<'_>, wants_response: bool) -> Result<Vec<OpReply>, Fault> {
        if self.before.is_none() && plan.reuses_previous() {
            self.before = Some(self.state.keys.clone());
        }
        let mut responses = Vec::with_capacity(plan.operations.len());
        for operation in &plan.operations {
            responses.push(match operation {
                Operation::Range(request) if wants_response => {
                    self.stats.ranges += 1;
                    let response = range(&self.context(), request);
                    OpReply::Range(match response {
                        Ok(reply) => reply,
                        Err(ReadError::Fault(fault)) => return Err(fault),
                        Err(ReadError::Refusal(refusal)) => {
                            unreachable!("a range that was checked is refused: {refusal}")
                        }
                    })
                }
                Operation::Range(_) | Operation::Nothing => {
                    OpReply::Range(RangeReply { revision: self.revision(), ..RangeReply::default() })
                }
                Operation::Put(request) => {
                    let prev_kv = self.put(request, wants_response)?;
                    OpReply::Put(PutReply { revision: self.revision(), prev_kv })
                }
                Operation::DeleteRange(request) => {
                    let (deleted, prev_kvs) = self.delete_range(request, wants_response)?;
                    OpReply::DeleteRange(DeleteRangeReply { revision: self.revision(), deleted, prev_kvs })
                }
                Operation::Txn(nested) => {
                    let responses = self.execute(nested, wants_response)?;
                    OpReply::Txn(TxnReply { revision: 0, succeeded: nested.succeeded, responses })
                }
            });
        }
        Ok(responses)
    }
}

//! Builds one revision: the key changes of one entry.
//!
//! Every change updates the batch, the key tree and the key sets of leases. The first change takes the next main
//! revision, and each further one the next sub revision. An entry without changes creates no revision.
//!
//! One entry can change every key, so this module must keep nothing for each change, except what the reply returns.

use bytes::Bytes;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};

use crate::batch::{Batch, KeyChange};
use crate::fault::Fault;
use crate::ids::LeaseId;
use crate::keys::{Head, KeyRange, Keys};
use crate::lease::{Leases, NO_LEASE};
use crate::range::range_or_unread;
use crate::read_context::{ReadContext, Version};
use crate::read_error::ReadError;
use crate::reply::key_value::KeyValueRef;
use crate::reply::{DeleteRangeReply, OpReply, PutReply, RangeReply, TxnReply};
use crate::revision::Revision;
use crate::state::State;
use crate::stats::Stats;
use crate::storage::Writer;
use crate::txn::{Operation, Plan};

/// The keys of this many operations are looked up together.
const WARMED_OPERATIONS: usize = 16;
/// A deletion takes this many keys from its range at a time.
const DELETED_KEYS_MAX: usize = 64;

/// The write transaction of one entry.
#[derive(Debug)]
pub(crate) struct Write<'a> {
    state: &'a mut State,
    writer: &'a mut Writer,
    batch: &'a mut Batch,
    stats: &'a mut Stats,
    /// The versions that the reply still lacks.
    unread: &'a mut Vec<Version>,
    /// The number of changes so far.
    changes: u32,
    /// The keys before the first change. Set only in a txn that may need them, because a clone makes the next change
    /// copy its path.
    before: Option<Keys>,
}

impl<'a> Write<'a> {
    pub(crate) fn new(
        state: &'a mut State,
        writer: &'a mut Writer,
        batch: &'a mut Batch,
        stats: &'a mut Stats,
        unread: &'a mut Vec<Version>,
    ) -> Write<'a> {
        Write { state, writer, batch, stats, unread, changes: 0, before: None }
    }

    /// The current state, including the changes so far.
    pub(crate) fn context(&self) -> ReadContext<'_> {
        ReadContext {
            keys: &self.state.keys,
            log: self.writer.log(),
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

    /// Allocates the revision of the next change, and makes space for it in the batch.
    fn next(&mut self) -> Result<Revision, Fault> {
        if self.batch.is_frame_full() {
            self.writer.write_unfinished(self.batch, self.state, self.stats)?;
        }

        let sub = self.changes;
        self.changes += 1;
        Ok(Revision { main: self.state.revision + 1, sub })
    }

    /// Executes a validated put. Returns the previous KeyValue if `prev_kv` is set and a response is wanted.
    pub(crate) fn put(&mut self, request: &PutRequest, wants_response: bool) -> Result<Option<Bytes>, Fault> {
        self.stats.puts += 1;
        let reused = (request.ignore_value || request.ignore_lease).then(|| self.reused(&request.key));
        let lease = match reused.filter(|_| request.ignore_lease) {
            Some(head) => self.context().lease_of(&head)?,
            None => request.lease,
        };
        let record = if request.ignore_value { reused } else { None };
        let record = record.map(|head| self.context().record(head.location, head.modified)).transpose()?;
        let value = record.as_ref().map_or(&request.value[..], |record| record.change().kv_fields.value);
        self.stats.put_bytes += (request.key.len() + value.len()) as u64;

        let revision = self.next()?;
        let old = self.state.keys.update(&request.key, |old| {
            let live = old.filter(|head| !head.is_tombstone());
            let (created, version) = live.map_or((revision.main, 1), |head| (head.created, head.version + 1));
            let (key, mod_revision) = (&request.key, revision.main);
            let kv = KeyValueRef { key, create_revision: created, mod_revision, version, value, lease };
            let location = self.batch.change(KeyChange::Put, revision, old.map(|head| head.modified), &kv);
            Head { modified: revision, created, version, lease, location }
        });
        let live = old.filter(|head| !head.is_tombstone());
        let old_lease = live.map_or(Ok(NO_LEASE), |head| self.context().lease_of(&head))?;
        self.reattach(&request.key, old_lease, lease);
        Ok(live.filter(|_| request.prev_kv && wants_response).map(|head| self.kv_for_reply(&head)))
    }

    /// Executes a range for a reply.
    pub(crate) fn range(&mut self, request: &RangeRequest) -> Result<RangeReply, ReadError> {
        self.stats.ranges += 1;
        self.for_reply(|context, unread| range_or_unread(context, request, unread))
    }

    fn kv_for_reply(&mut self, head: &Head) -> Bytes {
        self.for_reply(|context, unread| context.kv_or_unread(Version::new(head.modified, head.location), unread))
    }

    fn for_reply<T>(&mut self, read: impl FnOnce(&ReadContext<'_>, &mut Vec<Version>) -> T) -> T {
        let mut unread = std::mem::take(self.unread);
        let result = read(&self.context(), &mut unread);
        *self.unread = unread;
        result
    }

    /// The version of a key that `ignore_value` and `ignore_lease` refer to. If this txn has deleted the key, it is the
    /// one before the txn. (etcd's checks accept this case too, and etcd then exits.)
    fn reused(&self, key: &[u8]) -> Head {
        let live = |keys: &Keys| keys.get(key).filter(|head| !head.is_tombstone());
        live(&self.state.keys).or_else(|| live(self.before.as_ref()?)).expect("the key was checked to exist")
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
        let mut deleted = 0;
        let mut prev_kvs = Vec::new();
        let mut from = request.key.clone();

        loop {
            let mut keys = self.first_live(&from, &request.range_end);
            for (key, head) in &keys {
                if request.prev_kv && wants_response {
                    prev_kvs.push(self.kv_for_reply(head));
                }
                self.reattach(key, self.context().lease_of(head)?, NO_LEASE);
                self.delete_head(key, head)?;
            }

            deleted += keys.len() as i64;
            if keys.len() < DELETED_KEYS_MAX {
                return Ok((deleted, prev_kvs));
            }
            (from, _) = keys.swap_remove(DELETED_KEYS_MAX - 1);
        }
    }

    /// The first [`DELETED_KEYS_MAX`] keys that exist in a range.
    fn first_live(&self, from: &Bytes, range_end: &[u8]) -> Vec<(Bytes, Head)> {
        let mut keys = Vec::new();
        match KeyRange::from_wire(from, range_end) {
            KeyRange::One(key) => {
                keys.extend(
                    self.state.keys.get(key).filter(|head| !head.is_tombstone()).map(|head| (from.clone(), head)),
                );
            }
            range => {
                let mut scan = self.state.keys.scan(range).live();
                while keys.len() < DELETED_KEYS_MAX
                    && let Some((key, head)) = scan.next()
                {
                    keys.push((Bytes::copy_from_slice(key), head));
                }
            }
        }
        keys
    }

    /// Deletes a key of a revoked lease, if it exists. Reads nothing.
    pub(crate) fn delete_detached(&mut self, key: &[u8]) -> Result<(), Fault> {
        match self.state.keys.get(key) {
            Some(head) if !head.is_tombstone() => self.delete_head(key, &head),
            _ => Ok(()),
        }
    }

    fn delete_head(&mut self, key: &[u8], old: &Head) -> Result<(), Fault> {
        let revision = self.next()?;
        let kv = KeyValueRef { key, mod_revision: revision.main, ..KeyValueRef::default() };
        let location = self.batch.change(KeyChange::Delete, revision, Some(old.modified), &kv);
        self.state.keys.insert(key, Head { modified: revision, created: 0, version: 0, lease: NO_LEASE, location });
        Ok(())
    }

    /// Executes a validated txn. Its ranges are skipped if no response is wanted.
    pub(crate) fn execute(&mut self, plan: &Plan<'_>, wants_response: bool) -> Result<Vec<OpReply>, Fault> {
        if self.before.is_none() && plan.reuses_previous() {
            self.before = Some(self.state.keys.clone());
        }
        let mut responses = Vec::with_capacity(plan.operations.len());
        for (number, operation) in plan.operations.iter().enumerate() {
            if number % WARMED_OPERATIONS == 0 && plan.operations.len() - number > 1 {
                let next = plan.operations[number..].iter().take(WARMED_OPERATIONS);
                self.state.keys.warm(&next.filter_map(Operation::put_key).collect::<Vec<_>>());
            }
            responses.push(match operation {
                Operation::Range(request) if wants_response => OpReply::Range(match self.range(request) {
                    Ok(reply) => reply,
                    Err(ReadError::Fault(fault)) => return Err(fault),
                    Err(ReadError::Refusal(refusal)) => {
                        unreachable!("a range that was checked is refused: {refusal}")
                    }
                }),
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

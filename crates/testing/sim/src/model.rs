//! A reference model of etcd on a plain map: the effect and response of each committed command. It is written for
//! clarity and shares no code with Store.

mod access;
mod accounts;
mod span;

use access::Access;
use bytes::Bytes;
use member::ids::MemberId;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{
    CompactionResponse, Compare, DeleteRangeRequest, DeleteRangeResponse, InternalRaftRequest, LeaseGrantResponse,
    LeaseRevokeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp,
    TxnRequest, TxnResponse, request_op, response_op,
};
use proto::mvccpb::KeyValue;
use std::collections::{BTreeMap, BTreeSet};
use store::{AlarmKind, Refusal};

pub use access::{LocalRequest, may_keep_watching};
pub use accounts::{Accounts, AuthResponse, ROOT, User};
pub use span::covers;

type Key = Vec<u8>;

/// The response to a command.
#[derive(Clone, Debug, PartialEq)]
pub enum ModelResponse {
    /// A put response.
    Put(PutResponse),
    /// A delete response.
    Delete(DeleteRangeResponse),
    /// A transaction response.
    Txn(TxnResponse),
    /// A grant response.
    Grant(LeaseGrantResponse),
    /// A compaction response.
    Compaction(CompactionResponse),
    /// A lease revocation response.
    Revoked(LeaseRevokeResponse),
    /// A response of the Auth service, with its header.
    Auth(Option<ResponseHeader>, AuthResponse),
    /// No client-visible response.
    Nothing,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Its revision.
    pub revision: i64,
    /// The pair after it; `None` for a deletion.
    pub after: Option<KeyValue>,
    /// The key.
    pub key: Key,
}

/// The state after some prefix of the committed log.
#[derive(Clone, Debug)]
pub struct Model {
    /// The main revision.
    pub revision: i64,
    /// The compacted revision, or −1 before the first compaction.
    pub compacted: i64,
    /// The revisions of all compactions.
    pub compactions: BTreeSet<i64>,
    keys: BTreeMap<Key, KeyValue>,
    /// Lease → TTL in seconds.
    pub leases: BTreeMap<i64, i64>,
    /// All changes ever, in order.
    pub changes: Vec<Change>,
    /// Where in `changes` each key changed, ascending.
    changes_of: BTreeMap<Key, Vec<usize>>,
    txn_changed: bool,
    /// Active alarms: kind and member.
    pub alarms: BTreeSet<(i32, MemberId)>,
    /// Users and roles.
    pub accounts: Accounts,
}

/// The branch that a transaction takes, followed by those of its nested transactions in order. All branches are chosen
/// before the first change.
struct Path {
    succeeded: bool,
    nested: Vec<Path>,
}

impl Default for Model {
    fn default() -> Self {
        Model {
            revision: 1,
            compacted: -1,
            compactions: BTreeSet::new(),
            keys: BTreeMap::new(),
            leases: BTreeMap::new(),
            changes: Vec::new(),
            changes_of: BTreeMap::new(),
            txn_changed: false,
            alarms: BTreeSet::new(),
            accounts: Accounts::default(),
        }
    }
}

impl Model {
    /// Applies a committed command.
    pub fn apply(&mut self, request: &InternalRaftRequest) -> Result<ModelResponse, Refusal> {
        self.txn_changed = false;
        let response = self.command(request);
        if std::mem::take(&mut self.txn_changed) {
            self.revision += 1;
        }
        response
    }

    fn command(&mut self, request: &InternalRaftRequest) -> Result<ModelResponse, Refusal> {
        if let Some(alarm) = &request.alarm {
            match alarm.action {
                1 => self.alarms.insert((alarm.alarm, MemberId(alarm.member_id))),
                _ => self.alarms.remove(&(alarm.alarm, MemberId(alarm.member_id))),
            };
            return Ok(ModelResponse::Nothing);
        }
        let grows = request.put.is_some() || request.lease_grant.is_some() || request.txn.as_ref().is_some_and(puts);
        let shrinks = request.delete_range.is_some() || request.compaction.is_some() || request.lease_revoke.is_some();
        if (grows || shrinks || request.txn.is_some()) && self.is_corrupt() {
            return Err(Refusal::Corrupt);
        }
        if grows && self.alarms.iter().any(|(active, _)| *active == AlarmKind::NO_SPACE.0) {
            return Err(Refusal::NoSpace);
        }
        self.may_apply(request)?;
        if let Some(response) = self.accounts.apply(request)? {
            return Ok(ModelResponse::Auth(header(self.revision), response));
        }
        if let Some(put) = &request.put {
            self.check_put(put)?;
            return Ok(ModelResponse::Put(self.put(put)));
        }
        if let Some(delete) = &request.delete_range {
            return Ok(ModelResponse::Delete(self.delete(delete)));
        }
        if let Some(txn) = &request.txn {
            let path = self.path(txn);
            self.check(txn, &path)?;
            return Ok(ModelResponse::Txn(self.txn(txn, &path)));
        }
        if let Some(compaction) = &request.compaction {
            if compaction.revision <= self.compacted {
                return Err(Refusal::Compacted);
            }
            if compaction.revision > self.revision {
                return Err(Refusal::FutureRev);
            }
            self.compacted = compaction.revision;
            self.compactions.insert(compaction.revision);
            return Ok(ModelResponse::Compaction(CompactionResponse { header: header(self.revision) }));
        }
        if let Some(grant) = &request.lease_grant {
            if self.leases.contains_key(&grant.id) {
                return Err(Refusal::LeaseExist);
            }
            self.leases.insert(grant.id, grant.ttl);
            let granted = LeaseGrantResponse { id: grant.id, ttl: grant.ttl, ..LeaseGrantResponse::default() };
            return Ok(ModelResponse::Grant(LeaseGrantResponse { header: header(self.revision), ..granted }));
        }
        if let Some(revoke) = &request.lease_revoke {
            if self.leases.remove(&revoke.id).is_none() {
                return Err(Refusal::LeaseNotFound);
            }
            let attached: Vec<Key> =
                self.keys.iter().filter(|(_, kv)| kv.lease == revoke.id).map(|(key, _)| key.clone()).collect();
            for key in attached {
                self.remove(key);
            }
            return Ok(ModelResponse::Revoked(LeaseRevokeResponse { header: header(self.next_revision()) }));
        }
        Ok(ModelResponse::Nothing)
    }

    /// Checks the permissions of the caller in a command's header.
    pub fn may_apply(&self, request: &InternalRaftRequest) -> Result<(), Refusal> {
        let (user, revision) = request.header.as_ref().map_or(("", 0), |by| (&by.username, by.auth_revision));
        Access { accounts: &self.accounts, keys: &self.keys, user, revision }.entry(request)
    }

    /// Checks the permissions of a user whose token has this auth revision.
    pub fn may(&self, user: &str, revision: u64, request: &LocalRequest) -> Result<(), Refusal> {
        Access { accounts: &self.accounts, keys: &self.keys, user, revision }.local(request)
    }

    /// Whether a CORRUPT alarm is active. All writes are then rejected.
    pub fn is_corrupt(&self) -> bool {
        self.alarms.iter().any(|(active, _)| *active == AlarmKind::CORRUPT.0)
    }

    /// Answers a range from the state at `request.revision`.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        let current = self.next_revision();
        if request.revision > current {
            return Err(Refusal::FutureRev);
        }
        if request.revision > 0 && request.revision < self.compacted {
            return Err(Refusal::Compacted);
        }
        let mut found: Vec<KeyValue> = match request.revision {
            revision if revision > 0 && revision < current => self.at(revision, request),
            _ => self.keys.values().filter(|kv| covers(&request.key, &request.range_end, &kv.key)).cloned().collect(),
        };
        let count = found.len() as i64;
        if request.count_only {
            return Ok(RangeResponse { header: header(current), kvs: Vec::new(), more: false, count });
        }
        let limit = if request.limit > 0 { request.limit as usize } else { usize::MAX };
        let within = |number, least, most| (least == 0 || number >= least) && (most == 0 || number <= most);
        found.retain(|kv| {
            within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
                && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
        });
        // Without a sort order, etcd applies the limit first, even if a sort target is set. It then sorts the keys that
        // it has read.
        if request.sort_order() == SortOrder::None && !has_filters(request) {
            found.truncate(limit.saturating_add(1));
        }
        sort(&mut found, request.sort_target(), request.sort_order());
        let more = found.len() > limit;
        found.truncate(limit);
        if request.keys_only {
            // etcd 3.7 omits values and leases. It includes the leases when it sorts by value.
            let reads = request.sort_target() == SortTarget::Value;
            found.iter_mut().for_each(|kv| (kv.value, kv.lease) = (Bytes::new(), if reads { kv.lease } else { 0 }));
        }
        Ok(RangeResponse { header: header(current), kvs: found, more, count })
    }

    /// Returns a range at a past revision, ordered by key.
    fn at(&self, revision: i64, request: &RangeRequest) -> Vec<KeyValue> {
        let keys = self.changes_of.range(request.key.to_vec()..).map(|(key, _)| key);
        let keys = keys.filter(|key| covers(&request.key, &request.range_end, key));
        keys.filter_map(|key| self.kv_at(key, revision).cloned()).collect()
    }

    /// Returns a key as of a past revision, even a compacted one.
    pub fn kv_at(&self, key: &[u8], revision: i64) -> Option<&KeyValue> {
        let places = self.changes_of.get(key)?;
        let until = places.partition_point(|&place| self.changes[place].revision <= revision);
        self.changes[places[until.checked_sub(1)?]].after.as_ref()
    }

    fn record(&mut self, change: Change) {
        self.changes_of.entry(change.key.clone()).or_default().push(self.changes.len());
        self.changes.push(change);
    }

    /// The revision of a change made now.
    fn next_revision(&self) -> i64 {
        if self.txn_changed { self.revision + 1 } else { self.revision }
    }

    /// Inside a transaction, a negative revision counts as compacted.
    fn check_range(&self, revision: i64) -> Result<(), Refusal> {
        match revision {
            0 => Ok(()),
            _ if revision > self.revision => Err(Refusal::FutureRev),
            _ if revision < self.compacted => Err(Refusal::Compacted),
            _ => Ok(()),
        }
    }

    fn check_put(&self, put: &PutRequest) -> Result<(), Refusal> {
        if put.lease != 0 && !self.leases.contains_key(&put.lease) {
            return Err(Refusal::LeaseNotFound);
        }
        if (put.ignore_value || put.ignore_lease) && !self.keys.contains_key(&put.key[..]) {
            return Err(Refusal::KeyNotFound);
        }
        Ok(())
    }

    fn put(&mut self, put: &PutRequest) -> PutResponse {
        self.txn_changed = true;
        let revision = self.revision + 1;
        let before = self.keys.get(&put.key[..]).cloned();
        let old = before.clone().unwrap_or_default();
        let kv = KeyValue {
            key: put.key.clone(),
            create_revision: if before.is_some() { old.create_revision } else { revision },
            mod_revision: revision,
            version: old.version + 1,
            value: if put.ignore_value { old.value } else { put.value.clone() },
            lease: if put.ignore_lease { old.lease } else { put.lease },
        };
        self.keys.insert(put.key.to_vec(), kv.clone());
        self.record(Change { revision, after: Some(kv), key: put.key.to_vec() });
        PutResponse { header: header(revision), prev_kv: before.filter(|_| put.prev_kv) }
    }

    fn delete(&mut self, delete: &DeleteRangeRequest) -> DeleteRangeResponse {
        let matching: Vec<Key> =
            self.keys.keys().filter(|key| covers(&delete.key, &delete.range_end, key)).cloned().collect();
        let deleted = matching.len() as i64;
        let gone: Vec<KeyValue> = matching.into_iter().map(|key| self.remove(key)).collect();
        let prev_kvs = if delete.prev_kv { gone } else { Vec::new() };
        DeleteRangeResponse { header: header(self.next_revision()), deleted, prev_kvs }
    }

    fn remove(&mut self, key: Key) -> KeyValue {
        self.txn_changed = true;
        let before = self.keys.remove(&key).expect("the key exists");
        self.record(Change { revision: self.revision + 1, after: None, key });
        before
    }

    fn path(&self, txn: &TxnRequest) -> Path {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let nested = branch(txn, succeeded).iter().filter_map(nested).map(|txn| self.path(txn)).collect();
        Path { succeeded, nested }
    }

    /// Validates the operations of the chosen branches before the first change.
    fn check(&self, txn: &TxnRequest, path: &Path) -> Result<(), Refusal> {
        let mut ops = Vec::new();
        taken(txn, path, &mut ops);
        for op in &ops {
            match &op.request {
                Some(request_op::Request::RequestPut(put)) => self.check_put(put)?,
                Some(request_op::Request::RequestRange(range)) => self.check_range(range.revision)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn txn(&mut self, txn: &TxnRequest, path: &Path) -> TxnResponse {
        let mut paths = path.nested.iter();
        let responses = branch(txn, path.succeeded).iter().map(|op| self.op(op, &mut paths)).collect();
        TxnResponse { header: header(self.next_revision()), succeeded: path.succeeded, responses }
    }

    fn op<'a>(&mut self, op: &RequestOp, paths: &mut impl Iterator<Item = &'a Path>) -> ResponseOp {
        use request_op::Request as Q;
        use response_op::Response as R;
        let response = match op.request.as_ref().expect("the operation has a request") {
            Q::RequestPut(put) => R::ResponsePut(self.put(put)),
            Q::RequestDeleteRange(delete) => R::ResponseDeleteRange(self.delete(delete)),
            Q::RequestRange(range) => R::ResponseRange(self.range(range).expect("the operation was validated")),
            Q::RequestTxn(txn) => {
                let nested = self.txn(txn, paths.next().expect("each nested txn has its path"));
                // Only the outermost header has a revision.
                R::ResponseTxn(TxnResponse { header: Some(ResponseHeader::default()), ..nested })
            }
        };
        ResponseOp { response: Some(response) }
    }

    /// Whether a comparison holds for every key of its range. An empty range is compared like a missing key, for which
    /// value comparisons fail.
    fn holds(&self, compare: &Compare) -> bool {
        if compare.range_end.is_empty() {
            return self.holds_for(compare, self.keys.get(&compare.key[..]));
        }
        let range = self.keys.values().filter(|kv| covers(&compare.key, &compare.range_end, &kv.key));
        let mut range = range.peekable();
        if range.peek().is_none() {
            return self.holds_for(compare, None);
        }
        range.all(|kv| self.holds_for(compare, Some(kv)))
    }

    fn holds_for(&self, compare: &Compare, current: Option<&KeyValue>) -> bool {
        let kv = current.cloned().unwrap_or_default();
        let union = compare.target_union.as_ref();
        let order = match CompareTarget::try_from(compare.target) {
            Ok(CompareTarget::Version) => kv.version.cmp(&number(union)),
            Ok(CompareTarget::Create) => kv.create_revision.cmp(&number(union)),
            Ok(CompareTarget::Mod) => kv.mod_revision.cmp(&number(union)),
            Ok(CompareTarget::Lease) => kv.lease.cmp(&number(union)),
            _ => {
                let Some(TargetUnion::Value(value)) = union else { return false };
                if current.is_none() {
                    return false;
                }
                kv.value[..].cmp(&value[..])
            }
        };
        match CompareResult::try_from(compare.result) {
            Ok(CompareResult::Equal) => order.is_eq(),
            Ok(CompareResult::Greater) => order.is_gt(),
            Ok(CompareResult::Less) => order.is_lt(),
            Ok(CompareResult::NotEqual) => order.is_ne(),
            Err(_) => true,
        }
    }

    /// Returns the ids of missing leases that keys still refer to.
    pub fn orphans(&self) -> BTreeSet<i64> {
        self.keys.values().map(|kv| kv.lease).filter(|lease| *lease != 0 && !self.leases.contains_key(lease)).collect()
    }
}

/// Whether a transaction could put anything, in either branch, nested ones included.
fn puts(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(request_op::Request::RequestPut(_)) => true,
        Some(request_op::Request::RequestTxn(nested)) => puts(nested),
        _ => false,
    })
}

fn branch(txn: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &txn.success } else { &txn.failure }
}

/// The operations of the branches taken, in order.
fn taken<'a>(txn: &'a TxnRequest, path: &Path, ops: &mut Vec<&'a RequestOp>) {
    let mut paths = path.nested.iter();
    for op in branch(txn, path.succeeded) {
        ops.push(op);
        if let Some(txn) = nested(op) {
            taken(txn, paths.next().expect("each nested txn has its path"), ops);
        }
    }
}

fn nested(op: &RequestOp) -> Option<&TxnRequest> {
    match &op.request {
        Some(request_op::Request::RequestTxn(txn)) => Some(txn),
        _ => None,
    }
}

fn has_filters(request: &RangeRequest) -> bool {
    [request.min_mod_revision, request.max_mod_revision, request.min_create_revision, request.max_create_revision]
        != [0; 4]
}

/// Sorts pairs that are ordered by key. Ties keep that order, even in a descending sort.
fn sort(found: &mut [KeyValue], target: SortTarget, order: SortOrder) {
    let by = |left: &KeyValue, right: &KeyValue| match target {
        SortTarget::Key => left.key.cmp(&right.key),
        SortTarget::Version => left.version.cmp(&right.version),
        SortTarget::Create => left.create_revision.cmp(&right.create_revision),
        SortTarget::Mod => left.mod_revision.cmp(&right.mod_revision),
        SortTarget::Value => left.value.cmp(&right.value),
    };
    match order {
        SortOrder::Descend => found.sort_by(|left, right| by(right, left)),
        _ => found.sort_by(by),
    }
}

fn number(union: Option<&TargetUnion>) -> i64 {
    match union {
        Some(
            TargetUnion::Version(number)
            | TargetUnion::CreateRevision(number)
            | TargetUnion::ModRevision(number)
            | TargetUnion::Lease(number),
        ) => *number,
        _ => 0,
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

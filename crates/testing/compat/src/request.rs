//! Generated requests, before the revision at which they are sent is known.
//!
//! Numbers that depend on the store's state are encoded as symbols, such as "the current revision minus two" or "the
//! third server-assigned lease". [`Request::resolve`] substitutes their values for one side. Both sides get the same
//! revisions; only server-assigned ids differ. Resolution uses no randomness or time, so a sequence is reproducible.

use crate::excluded::{TOMBSTONE_AT_COMPACTED, WATCH_NEGATIVE_START};
use proto::etcdserverpb::compare::TargetUnion;
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, HashKvRequest, LeaseGrantRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest,
};
use testkit::Release;

/// A number within this distance of a base below is a symbol.
const NEAR: u64 = 1 << 20;
const CURRENT: i64 = 1 << 60;
const COMPACTED: i64 = 1 << 59;
const ASSIGNED: i64 = 1 << 58;

/// The current revision plus `delta`.
pub fn current(delta: i64) -> i64 {
    CURRENT + delta
}

/// The compacted revision plus `delta`.
pub fn compacted(delta: i64) -> i64 {
    COMPACTED + delta
}

/// One of the leases whose ids the server chose.
pub fn assigned_lease(number: i64) -> i64 {
    ASSIGNED + number
}

/// An operation that runs on both sides.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// KV/Range.
    Range(RangeRequest),
    /// KV/RangeStream, whose parts are merged.
    RangeStream(RangeRequest),
    /// KV/Put.
    Put(PutRequest),
    /// KV/DeleteRange.
    Delete(DeleteRangeRequest),
    /// KV/Txn.
    Txn(TxnRequest),
    /// KV/Compact.
    Compact(CompactionRequest),
    /// Lease/LeaseGrant.
    Grant(LeaseGrantRequest),
    /// LeaseGrant with a very short TTL, immediately followed by its revocation.
    GrantAndRevoke(LeaseGrantRequest),
    /// Lease/LeaseRevoke.
    Revoke(LeaseRevokeRequest),
    /// Lease/LeaseKeepAlive: a stream with these requests.
    KeepAlive(Vec<i64>),
    /// Lease/LeaseTimeToLive.
    TimeToLive(LeaseTimeToLiveRequest),
    /// Lease/LeaseLeases.
    Leases,
    /// Maintenance/HashKV.
    HashKv(HashKvRequest),
    /// A message on the watch stream with this number.
    Watch(usize, WatchRequest),
    /// Collects all events that the watchers should have received by now.
    ReadWatches,
    /// Watches the history of all keys on a new stream. Responses are compared one by one, because their boundaries are
    /// deterministic without concurrent writes.
    Replay(WatchCreateRequest),
}

/// The current values of the symbols on one side.
#[derive(Clone, Debug)]
pub struct Symbols {
    /// The release of the real etcd.
    pub release: Release,
    /// The current revision.
    pub current: i64,
    /// The compacted revision.
    pub compacted: i64,
    /// The current and earlier compacted revisions at which HashKV is not compared.
    pub no_hash_at: Vec<i64>,
    /// Ids the server chose, in the order of their grants.
    pub leases: Vec<i64>,
}

impl Symbols {
    /// The values for a fresh cluster.
    pub fn new(release: Release) -> Symbols {
        Symbols { release, current: 1, compacted: 0, no_hash_at: Vec::new(), leases: Vec::new() }
    }

    fn revision(&self, revision: &mut i64) {
        if revision.abs_diff(CURRENT) < NEAR {
            *revision = self.current + (*revision - CURRENT);
        } else if revision.abs_diff(COMPACTED) < NEAR {
            *revision = self.compacted + (*revision - COMPACTED);
        }
    }

    fn not_at_compacted(&self, create: &mut WatchCreateRequest) {
        if TOMBSTONE_AT_COMPACTED.applies_to(self.release)
            && self.compacted != 0
            && create.start_revision == self.compacted
        {
            create.start_revision += 1;
        }
    }

    fn lease(&self, lease: &mut i64) {
        if lease.abs_diff(ASSIGNED) < NEAR {
            let number = (*lease - ASSIGNED) as usize;
            *lease = if self.leases.is_empty() { 777 } else { self.leases[number % self.leases.len()] };
        }
    }

    fn txn(&self, txn: &mut TxnRequest) {
        for compare in &mut txn.compare {
            match &mut compare.target_union {
                Some(TargetUnion::CreateRevision(revision) | TargetUnion::ModRevision(revision)) => {
                    self.revision(revision);
                }
                Some(TargetUnion::Lease(lease)) => self.lease(lease),
                _ => {}
            }
        }
        for op in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut op.request {
                Some(Op::RequestRange(range)) => self.range(range),
                Some(Op::RequestPut(put)) => self.lease(&mut put.lease),
                Some(Op::RequestTxn(txn)) => self.txn(txn),
                Some(Op::RequestDeleteRange(_)) | None => {}
            }
        }
    }

    fn range(&self, range: &mut RangeRequest) {
        self.revision(&mut range.revision);
        self.revision(&mut range.min_mod_revision);
        self.revision(&mut range.max_mod_revision);
        self.revision(&mut range.min_create_revision);
        self.revision(&mut range.max_create_revision);
    }
}

impl Request {
    /// Returns the request with its symbols replaced by their values.
    pub fn resolve(&self, symbols: &Symbols) -> Request {
        let mut resolved = self.clone();
        match &mut resolved {
            Request::Range(range) | Request::RangeStream(range) => symbols.range(range),
            Request::Put(put) => symbols.lease(&mut put.lease),
            Request::Txn(txn) => symbols.txn(txn),
            Request::Compact(compact) => {
                symbols.revision(&mut compact.revision);
                // After a first compaction at 0, 3.7 answers HashKV of the current revision with the hash from that
                // compaction, until it restarts. 3.5 does not.
                if compact.revision == 0 {
                    compact.revision = 1;
                }
            }
            Request::Revoke(revoke) => symbols.lease(&mut revoke.id),
            Request::KeepAlive(ids) => ids.iter_mut().for_each(|id| symbols.lease(id)),
            Request::TimeToLive(request) => symbols.lease(&mut request.id),
            Request::HashKv(hash) => {
                symbols.revision(&mut hash.revision);
                if symbols.no_hash_at.contains(&hash.revision) {
                    hash.revision = 0;
                }
            }
            Request::Watch(_, WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }) => {
                symbols.revision(&mut create.start_revision);
                if WATCH_NEGATIVE_START.applies_to(symbols.release) {
                    create.start_revision = create.start_revision.max(0);
                }
                symbols.not_at_compacted(create);
            }
            Request::Replay(create) => {
                symbols.revision(&mut create.start_revision);
                create.start_revision = create.start_revision.clamp(1, symbols.current);
                symbols.not_at_compacted(create);
            }
            Request::Delete(_)
            | Request::Grant(_)
            | Request::GrantAndRevoke(_)
            | Request::Leases
            | Request::Watch(..)
            | Request::ReadWatches => {}
        }
        resolved
    }

    /// Whether it is read-only, so that many may run concurrently.
    pub fn only_reads(&self) -> bool {
        match self {
            Request::Range(_)
            | Request::RangeStream(_)
            | Request::TimeToLive(_)
            | Request::Leases
            | Request::HashKv(_) => true,
            Request::Txn(txn) => {
                let range = |op: &proto::etcdserverpb::RequestOp| matches!(op.request, Some(Op::RequestRange(_)));
                txn.success.iter().chain(&txn.failure).all(range)
            }
            _ => false,
        }
    }

    /// Whether the response may depend on the member's local state.
    pub fn is_local(&self) -> bool {
        match self {
            Request::Range(range) | Request::RangeStream(range) => range.serializable,
            // Headers carry the revision of the responding member.
            Request::Grant(_) | Request::GrantAndRevoke(_) | Request::Revoke(_) | Request::KeepAlive(_) => true,
            Request::TimeToLive(_) | Request::Leases | Request::HashKv(_) | Request::Watch(..) => true,
            Request::Replay(_) => true,
            Request::Txn(_) => self.only_reads(),
            _ => false,
        }
    }
}

/// One step of a sequence.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Sends a request through this member, modulo the cluster size.
    Send(usize, Request),
    /// Compares HashKV of all members, at the current and at older revisions.
    CompareHashes,
    /// Transfers leadership to this member.
    Lead(usize),
    /// Kills the leader. It stays down until the next restart step.
    KillLeader,
    /// Restarts all killed members.
    Restart,
}

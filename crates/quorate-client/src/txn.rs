//! Building a transaction, and reading its results.

use bytes::Bytes;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{self, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse};
use proto::mvccpb::KeyValue;

use crate::Client;
use crate::error::Result;
use crate::range::{key_range, prefix_range};

/// A transaction, from [`Kv::txn`](crate::Kv::txn). Conditions and operations can be added in any order.
#[derive(Clone, Debug)]
#[must_use = "nothing is sent before `commit`"]
pub struct Txn {
    client: Client,
    request: TxnRequest,
}

impl Txn {
    pub(crate) fn new(client: &Client) -> Txn {
        Txn { client: client.clone(), request: TxnRequest::default() }
    }

    /// Adds a condition.
    pub fn when(mut self, condition: Compare) -> Txn {
        self.request.compare.push(condition.0);
        self
    }

    /// Adds an operation that runs if all conditions hold.
    pub fn then(mut self, op: Op) -> Txn {
        self.request.success.push(RequestOp { request: Some(op.0) });
        self
    }

    /// Adds an operation that runs if a condition does not hold.
    pub fn otherwise(mut self, op: Op) -> Txn {
        self.request.failure.push(RequestOp { request: Some(op.0) });
        self
    }

    /// Runs the transaction atomically. A condition that does not hold is not an error.
    pub async fn commit(self) -> Result<TxnOutcome> {
        self.client.txn(self.request).await.map(TxnOutcome)
    }
}

/// A condition of a transaction. The version, revisions and lease of a missing key are 0.
#[derive(Clone, Debug, PartialEq)]
pub struct Compare(pub etcdserverpb::Compare);

impl Compare {
    /// The key exists.
    pub fn exists(key: impl AsRef<[u8]>) -> Compare {
        Compare::create_revision(key, CompareResult::Greater, 0)
    }

    /// The key does not exist.
    pub fn missing(key: impl AsRef<[u8]>) -> Compare {
        Compare::create_revision(key, CompareResult::Equal, 0)
    }

    /// Compares the value. This never holds for a missing key, not even with `NotEqual`.
    pub fn value(key: impl AsRef<[u8]>, is: CompareResult, value: impl AsRef<[u8]>) -> Compare {
        Compare::new(key.as_ref(), is, CompareTarget::Value, TargetUnion::Value(Bytes::copy_from_slice(value.as_ref())))
    }

    /// Compares the number of writes since the key was created.
    pub fn version(key: impl AsRef<[u8]>, is: CompareResult, version: i64) -> Compare {
        Compare::new(key.as_ref(), is, CompareTarget::Version, TargetUnion::Version(version))
    }

    /// Compares the revision that created the key.
    pub fn create_revision(key: impl AsRef<[u8]>, is: CompareResult, revision: i64) -> Compare {
        Compare::new(key.as_ref(), is, CompareTarget::Create, TargetUnion::CreateRevision(revision))
    }

    /// Compares the revision of the last write.
    pub fn mod_revision(key: impl AsRef<[u8]>, is: CompareResult, revision: i64) -> Compare {
        Compare::new(key.as_ref(), is, CompareTarget::Mod, TargetUnion::ModRevision(revision))
    }

    /// Compares the id of the key's lease.
    pub fn lease(key: impl AsRef<[u8]>, is: CompareResult, lease: i64) -> Compare {
        Compare::new(key.as_ref(), is, CompareTarget::Lease, TargetUnion::Lease(lease))
    }

    fn new(key: &[u8], is: CompareResult, target: CompareTarget, operand: TargetUnion) -> Compare {
        let (key, range_end) = key_range(key);
        let (result, target) = (is.into(), target.into());
        Compare(etcdserverpb::Compare { key, range_end, result, target, target_union: Some(operand) })
    }
}

/// An operation of a transaction. For further options, construct it from the protobuf message.
#[derive(Clone, Debug, PartialEq)]
pub struct Op(pub Request);

impl Op {
    /// Reads a key.
    pub fn get(key: impl AsRef<[u8]>) -> Op {
        Op(Request::RequestRange(range_request(key_range(key.as_ref()))))
    }

    /// Reads all keys with a prefix.
    pub fn get_prefix(prefix: impl AsRef<[u8]>) -> Op {
        Op(Request::RequestRange(range_request(prefix_range(prefix.as_ref()))))
    }

    /// Writes a key.
    pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Op {
        Op::put_with_lease(key, value, 0)
    }

    /// Writes a key that is deleted when the lease ends.
    pub fn put_with_lease(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> Op {
        Op(Request::RequestPut(put_request(key.as_ref(), value.as_ref(), lease)))
    }

    /// Deletes a key.
    pub fn delete(key: impl AsRef<[u8]>) -> Op {
        Op(Request::RequestDeleteRange(delete_request(key_range(key.as_ref()))))
    }

    /// Deletes all keys with a prefix.
    pub fn delete_prefix(prefix: impl AsRef<[u8]>) -> Op {
        Op(Request::RequestDeleteRange(delete_request(prefix_range(prefix.as_ref()))))
    }
}

/// The results of the branch that has run. The field has the response to each operation.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnOutcome(pub TxnResponse);

impl TxnOutcome {
    /// Whether all conditions held.
    pub fn succeeded(&self) -> bool {
        self.0.succeeded
    }

    /// The revision after the transaction.
    pub fn revision(&self) -> i64 {
        self.0.header.unwrap_or_default().revision
    }

    /// This key, if an operation has read it. Of several reads that found it, the last counts.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        self.kvs().filter(|kv| kv.key == key.as_ref()).last()
    }

    /// All keys that were read, in the order of the operations.
    pub fn kvs(&self) -> impl Iterator<Item = &KeyValue> {
        self.0.responses.iter().flat_map(|op| match &op.response {
            Some(Response::ResponseRange(range)) => &range.kvs[..],
            _ => &[],
        })
    }

    /// The number of keys that were deleted.
    pub fn deleted(&self) -> u64 {
        let counts = self.0.responses.iter().map(|op| match &op.response {
            Some(Response::ResponseDeleteRange(delete)) => delete.deleted.unsigned_abs(),
            _ => 0,
        });
        counts.sum()
    }
}

pub(crate) fn range_request((key, range_end): (Bytes, Bytes)) -> RangeRequest {
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

pub(crate) fn put_request(key: &[u8], value: &[u8], lease: i64) -> PutRequest {
    PutRequest { key: Bytes::copy_from_slice(key), value: Bytes::copy_from_slice(value), lease, ..Default::default() }
}

pub(crate) fn delete_request((key, range_end): (Bytes, Bytes)) -> DeleteRangeRequest {
    DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() }
}

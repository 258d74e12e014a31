//! Plans a transaction: selects the branches and validates their operations.
//!
//! All compares, including those of nested txns, see the state before the txn. So do the checks of its puts and ranges.
//! A checked [`Plan`] can no longer be refused (etcd `server/etcdserver/txn/txn.go`).

use std::cmp::Ordering;

use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};

use crate::fault::Fault;
use crate::keys::{Head, KeyRange};
use crate::lease::{Leases, NO_LEASE};
use crate::range::range;
use crate::read_context::ReadContext;
use crate::read_error::ReadError;
use crate::refusal::Refusal;
use crate::reply::{OpReply, RangeReply, TxnReply};

/// A txn whose compares have been evaluated: the operations of the branches taken.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    /// All compares held.
    pub(crate) succeeded: bool,
    pub(crate) operations: Vec<Operation<'a>>,
}

/// One operation of a branch that is taken.
#[derive(Debug)]
pub(crate) enum Operation<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    DeleteRange(&'a DeleteRangeRequest),
    Txn(Plan<'a>),
    /// An empty operation. The checks before a proposal reject these.
    Nothing,
}

impl Operation<'_> {
    /// The key of a put.
    pub(crate) fn put_key(&self) -> Option<&[u8]> {
        if let Operation::Put(request) = self { Some(&request.key) } else { None }
    }
}

impl<'a> Plan<'a> {
    /// Evaluates the compares of a txn and of those nested in the branches taken.
    pub(crate) fn new(context: &ReadContext<'_>, request: &'a TxnRequest) -> Result<Plan<'a>, Fault> {
        let mut succeeded = true;
        for guard in &request.compare {
            succeeded = succeeded && holds(context, guard)?;
        }
        let branch = if succeeded { &request.success } else { &request.failure };
        let mut operations = Vec::with_capacity(branch.len());
        for operation in branch {
            operations.push(match &operation.request {
                Some(Request::RequestRange(request)) => Operation::Range(request),
                Some(Request::RequestPut(request)) => Operation::Put(request),
                Some(Request::RequestDeleteRange(request)) => Operation::DeleteRange(request),
                Some(Request::RequestTxn(request)) => Operation::Txn(Plan::new(context, request)?),
                None => Operation::Nothing,
            });
        }
        Ok(Plan { succeeded, operations })
    }

    /// Validates the operations of the selected branches in order, depth first. The first invalid one determines the
    /// refusal.
    pub(crate) fn check(&self, context: &ReadContext<'_>, leases: &Leases) -> Result<(), Refusal> {
        self.operations.iter().try_for_each(|operation| match operation {
            Operation::Put(request) => check_put(context, leases, request),
            Operation::Range(request) => check_range(context, request),
            Operation::Txn(nested) => nested.check(context, leases),
            Operation::DeleteRange(_) | Operation::Nothing => Ok(()),
        })
    }

    /// Whether any put has `ignore_value` or `ignore_lease`.
    pub(crate) fn reuses_previous(&self) -> bool {
        self.operations.iter().any(|operation| match operation {
            Operation::Put(request) => request.ignore_value || request.ignore_lease,
            Operation::Txn(nested) => nested.reuses_previous(),
            _ => false,
        })
    }
}

/// Executes a read-only txn.
pub(crate) fn read_only(context: &ReadContext<'_>, request: &TxnRequest) -> Result<TxnReply, ReadError> {
    let plan = Plan::new(context, request)?;
    plan.check(context, &Leases::default())?;
    let mut responses = Vec::with_capacity(plan.operations.len());
    for operation in &plan.operations {
        responses.push(OpReply::Range(match operation {
            Operation::Range(request) => range(context, request)?,
            _ => RangeReply { revision: context.revision, ..RangeReply::default() },
        }));
    }
    Ok(TxnReply { revision: context.revision, succeeded: plan.succeeded, responses })
}

/// Validates a put, alone or inside a txn. The lease is checked before the key.
pub(crate) fn check_put(context: &ReadContext<'_>, leases: &Leases, request: &PutRequest) -> Result<(), Refusal> {
    check_lease(leases, request)?;
    check_key_exists(context, request)
}

fn check_lease(leases: &Leases, request: &PutRequest) -> Result<(), Refusal> {
    if request.lease != NO_LEASE && !leases.exists(request.lease) {
        return Err(Refusal::LeaseNotFound);
    }
    Ok(())
}

/// With `ignore_value` or `ignore_lease`, the key must exist.
fn check_key_exists(context: &ReadContext<'_>, request: &PutRequest) -> Result<(), Refusal> {
    if !request.ignore_value && !request.ignore_lease {
        return Ok(());
    }
    match context.keys.get(&request.key) {
        Some(head) if !head.is_tombstone() => Ok(()),
        _ => Err(Refusal::KeyNotFound),
    }
}

/// etcd's rule inside a txn: only 0 means the current revision, so a negative revision is refused after any compaction.
fn check_range(context: &ReadContext<'_>, request: &RangeRequest) -> Result<(), Refusal> {
    match request.revision {
        0 => Ok(()),
        revision if revision > context.revision => Err(Refusal::FutureRev),
        revision if revision < context.compacted => Err(Refusal::Compacted),
        _ => Ok(()),
    }
}

/// Whether a compare holds for every key of its range, or for the missing key if there is none.
fn holds(context: &ReadContext<'_>, compare: &Compare) -> Result<bool, Fault> {
    let keys = KeyRange::from_wire(&compare.key, &compare.range_end);
    if let KeyRange::One(key) = keys {
        return match context.keys.get(key) {
            Some(head) if !head.is_tombstone() => holds_for(context, compare, &head),
            _ => Ok(holds_for_missing(compare)),
        };
    }
    let mut missing = true;
    let mut scan = context.keys.scan(keys).live();
    while let Some((_, head)) = scan.next() {
        missing = false;
        if !holds_for(context, compare, &head)? {
            return Ok(false);
        }
    }
    Ok(!missing || holds_for_missing(compare))
}

/// A value compare fails for a missing key. Its numeric fields are 0.
fn holds_for_missing(compare: &Compare) -> bool {
    match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Value) => false,
        Ok(_) => satisfies(compare, 0.cmp(&operand(compare))),
        Err(_) => satisfies(compare, Ordering::Equal),
    }
}

fn holds_for(context: &ReadContext<'_>, compare: &Compare, head: &Head) -> Result<bool, Fault> {
    let number = match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Version) => head.version,
        Ok(CompareTarget::Create) => head.created,
        Ok(CompareTarget::Mod) => head.modified.main,
        Ok(CompareTarget::Lease) => context.lease_of(head)?,
        Ok(CompareTarget::Value) => {
            let record = context.record(head.location, head.modified)?;
            let operand: &[u8] = match &compare.target_union {
                Some(TargetUnion::Value(value)) => value,
                _ => &[],
            };
            return Ok(satisfies(compare, record.change().kv_fields.value.cmp(operand)));
        }
        Err(_) => return Ok(satisfies(compare, Ordering::Equal)),
    };
    Ok(satisfies(compare, number.cmp(&operand(compare))))
}

/// The number to compare with. It is 0 if the operand is missing or belongs to a different target.
fn operand(compare: &Compare) -> i64 {
    match (CompareTarget::try_from(compare.target), &compare.target_union) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(number)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(number)))
        | (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(number)))
        | (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(number))) => *number,
        _ => 0,
    }
}

fn satisfies(compare: &Compare, ordering: Ordering) -> bool {
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}

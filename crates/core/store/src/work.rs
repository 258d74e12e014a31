//! Estimates the work of a request before it is done. Long reads stay off the threads that serve connections, and
//! writes are admitted by their cost.
//!
//! The unit is one key of a list, about a microsecond. An estimate takes logarithmic time. It does not include the bytes
//! of the response, which have their own estimate (`response_size`).

use proto::etcdserverpb::compare::CompareTarget;
use proto::etcdserverpb::range_request::SortTarget;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, InternalRaftRequest, RangeRequest, RequestOp, TxnRequest};

use crate::keys::KeyRange;
use crate::range::Options;
use crate::view::View;

/// The work of searching the history of one key.
const SEARCH_WORK: usize = 4;
/// Reading this many bytes is one unit of work.
const BYTES_PER_UNIT: usize = 4 << 10;
/// The work of reading a value of unknown size.
const VALUE_WORK: usize = (1 << 20) / BYTES_PER_UNIT;
/// The same for a usual value. With the upper bound, cheap writes would be admitted one at a time.
const USUAL_VALUE_WORK: usize = 4;
/// The work of putting or deleting one key.
const CHANGE_WORK: usize = 4;

impl View {
    /// An upper bound for the work of a range request.
    pub fn range_work(&self, request: &RangeRequest) -> usize {
        self.range_work_with(request, VALUE_WORK)
    }

    fn range_work_with(&self, request: &RangeRequest, value_work: usize) -> usize {
        let (context, keys) = (self.context(), KeyRange::from_wire(&request.key, &request.range_end));
        let Ok(options) = Options::of(&context, request) else { return 1 };
        let is_old = options.at < context.revision;
        let per_key = if reads_more_than_it_returns(request, &options, is_old) { value_work } else { 1 };
        match keys {
            KeyRange::One(_) => per_key,
            // Every key may have changed since, or have been deleted.
            _ if is_old => context.keys.count(keys).saturating_mul(per_key + SEARCH_WORK),
            _ if request.count_only => 1,
            // This scan visits deleted keys too.
            _ if request.min_mod_revision > 0 => context.keys.count(keys).saturating_mul(per_key),
            _ => self.count(keys).min(options.fetch_limit).saturating_mul(per_key),
        }
    }

    /// An upper bound for the work of the compares and reads of a txn, in both branches.
    pub fn txn_work(&self, request: &TxnRequest) -> usize {
        self.txn_work_with(request, VALUE_WORK)
    }

    fn txn_work_with(&self, request: &TxnRequest, value_work: usize) -> usize {
        let of = |operation: &RequestOp| match &operation.request {
            Some(Request::RequestRange(range)) => self.range_work_with(range, value_work),
            Some(Request::RequestDeleteRange(delete)) if delete.prev_kv => {
                self.count(KeyRange::from_wire(&delete.key, &delete.range_end))
            }
            Some(Request::RequestTxn(nested)) => self.txn_work_with(nested, value_work),
            _ => 0,
        };
        let operations = request.success.iter().chain(&request.failure).map(of);
        request
            .compare
            .iter()
            .map(|compare| self.compare_work(compare, value_work))
            .chain(operations)
            .fold(0, usize::saturating_add)
    }

    /// The work of applying a command in this state, and of computing its response.
    pub fn command_work(&self, command: &InternalRaftRequest) -> usize {
        let (reads, changes) = match command {
            InternalRaftRequest { txn: Some(txn), .. } => {
                (self.txn_work_with(txn, USUAL_VALUE_WORK), self.txn_changes(txn))
            }
            InternalRaftRequest { delete_range: Some(delete), .. } => (0, self.deleted_keys(delete)),
            InternalRaftRequest { lease_revoke: Some(revoke), .. } => {
                (0, self.lease(revoke.id).map_or(0, |lease| lease.key_count()))
            }
            _ => (0, 1),
        };
        reads.saturating_add(changes * CHANGE_WORK)
    }

    /// The keys that a txn changes, in the branch that changes more.
    fn txn_changes(&self, request: &TxnRequest) -> usize {
        let of = |operation: &RequestOp| match &operation.request {
            Some(Request::RequestPut(_)) => 1,
            Some(Request::RequestDeleteRange(delete)) => self.deleted_keys(delete),
            Some(Request::RequestTxn(nested)) => self.txn_changes(nested),
            _ => 0,
        };
        request.success.iter().map(of).sum::<usize>().max(request.failure.iter().map(of).sum())
    }

    fn deleted_keys(&self, request: &DeleteRangeRequest) -> usize {
        match KeyRange::from_wire(&request.key, &request.range_end) {
            KeyRange::One(_) => 1,
            keys => self.count(keys),
        }
    }

    fn compare_work(&self, compare: &Compare, value_work: usize) -> usize {
        let reads = matches!(compare.target(), CompareTarget::Value | CompareTarget::Lease);
        match KeyRange::from_wire(&compare.key, &compare.range_end) {
            KeyRange::One(key) if reads => {
                1 + self.context().keys.get(key).map_or(0, |head| head.location.size_bytes as usize / BYTES_PER_UNIT)
            }
            KeyRange::One(_) => 1,
            keys => self.count(keys).saturating_mul(if reads { value_work } else { 1 }),
        }
    }
}

/// Whether a range may read values that are not in its response. Only the records of old versions have their create
/// revision and version number.
fn reads_more_than_it_returns(request: &RangeRequest, options: &Options, is_old: bool) -> bool {
    let by_numbers = matches!(options.target, SortTarget::Create | SortTarget::Version)
        || request.min_create_revision != 0
        || request.max_create_revision != 0;
    options.target == SortTarget::Value || (is_old && by_numbers) || (request.keys_only && (is_old || !options.by_key))
}

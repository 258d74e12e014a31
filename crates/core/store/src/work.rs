//! Estimates the work of a read before it is done, so that long reads stay off the threads that serve connections.
//!
//! The unit is one key of a list, about a microsecond. An estimate takes logarithmic time. It does not include the bytes
//! of the response, which have their own estimate (`response_size`).

use disk::Disk;
use proto::etcdserverpb::compare::CompareTarget;
use proto::etcdserverpb::range_request::SortTarget;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};

use crate::keys::KeyRange;
use crate::range::Options;
use crate::view::View;

/// The work of searching the history of one key.
const SEARCH_WORK: usize = 4;
/// Reading this many bytes is one unit of work.
const BYTES_PER_UNIT: usize = 4 << 10;
/// The work of reading a value of unknown size.
const VALUE_WORK: usize = (1 << 20) / BYTES_PER_UNIT;

impl<D: Disk> View<D> {
    /// An upper bound for the work of a range request.
    pub fn range_work(&self, request: &RangeRequest) -> usize {
        let (context, keys) = (self.context(), KeyRange::from_wire(&request.key, &request.range_end));
        let options = match Options::of(&context, request) {
            Ok(options) if !matches!(keys, KeyRange::One(_)) => options,
            _ => return 1,
        };
        let per_key = if options.target == SortTarget::Value { VALUE_WORK } else { 1 };
        if options.at < context.revision {
            // Every key may have changed since, or have been deleted.
            return context.keys.count(keys).saturating_mul(per_key + SEARCH_WORK);
        }
        if request.count_only { 1 } else { self.count(keys).min(options.fetch_limit).saturating_mul(per_key) }
    }

    /// An upper bound for the work of the compares and reads of a txn, in both branches.
    pub fn txn_work(&self, request: &TxnRequest) -> usize {
        let of = |operation: &RequestOp| match &operation.request {
            Some(Request::RequestRange(range)) => self.range_work(range),
            Some(Request::RequestDeleteRange(delete)) if delete.prev_kv => {
                self.count(KeyRange::from_wire(&delete.key, &delete.range_end))
            }
            Some(Request::RequestTxn(nested)) => self.txn_work(nested),
            _ => 0,
        };
        let operations = request.success.iter().chain(&request.failure).map(of);
        request
            .compare
            .iter()
            .map(|compare| self.compare_work(compare))
            .chain(operations)
            .fold(0, usize::saturating_add)
    }

    fn compare_work(&self, compare: &Compare) -> usize {
        let reads = matches!(compare.target(), CompareTarget::Value | CompareTarget::Lease);
        match KeyRange::from_wire(&compare.key, &compare.range_end) {
            KeyRange::One(key) if reads => {
                1 + self.context().keys.get(key).map_or(0, |head| head.location.size_bytes as usize / BYTES_PER_UNIT)
            }
            KeyRange::One(_) => 1,
            keys => self.count(keys).saturating_mul(if reads { VALUE_WORK } else { 1 }),
        }
    }
}

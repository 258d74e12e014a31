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
        let Ok(options) = Options::of(&context, request) else { return 1 };
        let is_old = options.at < context.revision;
        let per_key = if reads_more_than_it_returns(request, &options, is_old) { VALUE_WORK } else { 1 };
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

/// Whether a range may read values that are not in its response. Only the records of old versions have their create
/// revision and version number.
fn reads_more_than_it_returns(request: &RangeRequest, options: &Options, is_old: bool) -> bool {
    let by_numbers = matches!(options.target, SortTarget::Create | SortTarget::Version)
        || request.min_create_revision != 0
        || request.max_create_revision != 0;
    options.target == SortTarget::Value || (is_old && by_numbers) || (request.keys_only && (is_old || !options.by_key))
}

//! Estimates the size of a response before it is built, so that the edge can reserve memory for it.
//!
//! Most estimates use only the key tree, which has the size of every record, and read nothing from disk. A sorted range
//! with a limit has to be sorted to find the returned keys, which takes memory too ([`View::txn_sorted_bytes`]). An
//! estimate is approximate, but never much too low. It does not cover changes made before the request is executed.

use std::ops::ControlFlow;

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};

use crate::fault::Fault;
use crate::keys::{Head, KeyRange};
use crate::long_range::{LongRange, sorted_bytes};
use crate::range::{self, Options};
use crate::read_error::ReadError;
use crate::reply::Header;
use crate::view::View;

/// Bytes of a KeyValue without key and value.
const NUMBERS_BYTES: usize = 40;

impl View {
    /// The memory that [`View::long_range`] needs for the keys that it sorts or keeps, in bytes.
    pub fn sorted_bytes(&self, request: &RangeRequest) -> usize {
        sorted_bytes(&self.context(), request)
    }

    /// The peak memory use of [`View::txn_response_bytes`], in bytes.
    pub fn txn_sorted_bytes(&self, request: &TxnRequest) -> usize {
        let context = self.context();
        let of = |operation: &RequestOp| match &operation.request {
            Some(Request::RequestRange(range)) => match Options::of(&context, range) {
                Ok(options) if options.limits_after_sort() => sorted_bytes(&context, range),
                _ => 0,
            },
            Some(Request::RequestTxn(nested)) => self.txn_sorted_bytes(nested),
            _ => 0,
        };
        request.success.iter().chain(&request.failure).map(of).max().unwrap_or(0)
    }

    /// The response size of a txn, for the branch with the larger response.
    pub fn txn_response_bytes(&self, request: &TxnRequest) -> Result<usize, Fault> {
        Ok(self.branch_bytes(&request.success)?.max(self.branch_bytes(&request.failure)?))
    }

    /// The size of the KeyValues that a delete returns; 0 without `prev_kv`.
    pub fn deleted_bytes(&self, request: &DeleteRangeRequest) -> usize {
        let keys = KeyRange::from_wire(&request.key, &request.range_end);
        if request.prev_kv {
            self.heads_bytes(keys, usize::MAX, |_, head| head.location.size_bytes as usize)
        } else {
            0
        }
    }

    /// The size of the KeyValue that a put returns; 0 without `prev_kv`.
    pub fn replaced_bytes(&self, request: &PutRequest) -> usize {
        let size = |_: &[u8], head: &Head| head.location.size_bytes as usize;
        if request.prev_kv { self.heads_bytes(KeyRange::One(&request.key), 1, size) } else { 0 }
    }

    fn branch_bytes(&self, branch: &[RequestOp]) -> Result<usize, Fault> {
        let mut bytes = 0_usize;
        for operation in branch {
            let more = match &operation.request {
                Some(Request::RequestRange(range)) => self.range_bytes(range)?,
                Some(Request::RequestPut(put)) => self.replaced_bytes(put),
                Some(Request::RequestDeleteRange(delete)) => self.deleted_bytes(delete),
                Some(Request::RequestTxn(nested)) => self.txn_response_bytes(nested)?,
                None => 0,
            };
            bytes = bytes.saturating_add(more);
        }
        Ok(bytes)
    }

    fn range_bytes(&self, request: &RangeRequest) -> Result<usize, Fault> {
        let context = self.context();
        // A refused range returns no data.
        let Ok(options) = Options::of(&context, request) else { return Ok(0) };
        if request.count_only {
            return Ok(0);
        }
        if options.limits_after_sort() {
            return match LongRange::measure(self, request) {
                Ok(range) => Ok(range.encoded_len(&Header::default())),
                Err(ReadError::Refusal(_)) => Ok(0),
                Err(ReadError::Fault(fault)) => Err(fault),
            };
        }
        // After sorting, the one key fetched beyond the limit may end up in the response.
        let first = match options.limit {
            0 => usize::MAX,
            limit if options.by_key => limit,
            _ => options.fetch_limit,
        };
        let (mut bytes, mut found) = (0_usize, 0);
        range::walk(&context, request, &options, |key, version| {
            let size = if request.keys_only { key.len() + NUMBERS_BYTES } else { version.size_bytes() };
            bytes = bytes.saturating_add(size);
            found += 1;
            Ok(if found == first { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(bytes)
    }

    fn heads_bytes(&self, keys: KeyRange<'_>, first: usize, size: impl Fn(&[u8], &Head) -> usize) -> usize {
        let context = self.context();
        let (mut bytes, mut found) = (0_usize, 0);
        let mut scan = context.keys.scan(keys).live();
        while found < first
            && let Some((key, head)) = scan.next()
        {
            found += 1;
            bytes = bytes.saturating_add(size(key, &head));
        }
        bytes
    }
}

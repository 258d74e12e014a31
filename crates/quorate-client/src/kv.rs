//! Keys and values.

use proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse, request_op,
};
use proto::methods::path;
use tonic::Streaming;

use crate::Client;
use crate::call::{Pending, Retry, with_deadline};
use crate::error::{Error, Result};

impl Client {
    /// Reads a key or a range of keys at one revision.
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse> {
        self.unary(path::RANGE, Retry::Safe, request).await
    }

    /// Reads a range as a stream and merges the chunks. The call timeout covers the whole stream. Servers before 3.7
    /// return `Unimplemented`.
    pub async fn range_stream(&self, request: RangeRequest) -> Result<RangeResponse> {
        let deadline = self.deadline();
        let mut refreshes = self.refreshes();
        loop {
            let mut pending = None;
            match with_deadline(deadline, self.chunks(request.clone(), &mut pending)).await {
                Err(error) if refreshes.should_retry(&error).await => {}
                result => return self.explain_timeout(result, pending),
            }
        }
    }

    /// The last chunk carries the header, `more` and `count`.
    async fn chunks<'a>(&'a self, request: RangeRequest, pending: &mut Pending<'a>) -> Result<RangeResponse> {
        let (mut chunks, token): (Streaming<RangeStreamResponse>, _) =
            self.server_stream(path::RANGE_STREAM, request, pending).await?;
        let mut merged = RangeResponse::default();
        let broken = |status| token.failed(Error::from_transport(&status, None));
        while let Some(chunk) = chunks.message().await.map_err(broken)? {
            let chunk = chunk.range_response.unwrap_or_default();
            merged.kvs.extend(chunk.kvs);
            merged.header = chunk.header.or(merged.header);
            merged.more |= chunk.more;
            merged.count = merged.count.max(chunk.count);
        }
        Ok(merged)
    }

    /// Writes one key.
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse> {
        self.unary(path::PUT, Retry::Never, request).await
    }

    /// Deletes a key or a range of keys.
    pub async fn delete(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse> {
        self.unary(path::DELETE_RANGE, Retry::Never, request).await
    }

    /// Runs a transaction. A read-only transaction may be retried.
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse> {
        let retry = if only_reads(&request) { Retry::Safe } else { Retry::Never };
        self.unary(path::TXN, retry, request).await
    }

    /// Discards the history before a revision.
    pub async fn compact(&self, request: CompactionRequest) -> Result<CompactionResponse> {
        self.unary(path::COMPACT, Retry::Never, request).await
    }
}

/// Whether no branch writes. Nested transactions count as writes, as in etcd's
/// own client.
fn only_reads(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|op| matches!(op.request, Some(request_op::Request::RequestRange(_))))
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::RequestOp;

    use super::*;

    #[test]
    fn only_read_only_txns_are_retried() {
        let get = RequestOp { request: Some(request_op::Request::RequestRange(RangeRequest::default())) };
        let put = RequestOp { request: Some(request_op::Request::RequestPut(PutRequest::default())) };
        let txn = |success: &[&RequestOp], failure: &[&RequestOp]| TxnRequest {
            compare: Vec::new(),
            success: success.iter().copied().cloned().collect(),
            failure: failure.iter().copied().cloned().collect(),
        };
        assert!(only_reads(&txn(&[&get], &[])));
        assert!(!only_reads(&txn(&[&get], &[&put])));
        assert!(!only_reads(&txn(&[&RequestOp::default()], &[])));
    }
}

//! The spans of sampled calls, with etcd's names and attributes.
//!
//! They contain no value, token or password. Like the log, they contain no key while authentication is enabled.

use super::answer::{decode, decode_txn};
use super::gate::Pending;
use crate::client::Client;
use bytes::Bytes;
use grpc::{Answer, Code, Metadata, Status};
use node::Handle;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, TxnRequest,
    WatchCreateRequest,
};
use proto::methods::path;
use store::check;
use tokio::time::Instant;
use traces::Span;

/// The names of the status codes in OpenTelemetry's conventions, indexed by code.
const CODE_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// A sampled call. It is dropped without an outcome if the client disconnects or the deadline passes.
pub(super) struct TracedCall {
    /// The span of a unary call's operation, such as `put`. It is declared first, so that it ends before its parent.
    operation: Option<Span>,
    server: Span,
    deadline: Option<Instant>,
    outcome: Option<Result<(), Status>>,
}

impl TracedCall {
    /// Begins the trace of a call, if tracing is enabled and the call is sampled. `message` is the request of a unary
    /// call.
    #[inline]
    pub fn begin(
        handle: &Handle,
        client: &Client,
        path: &'static str,
        metadata: &Metadata,
        message: Option<&Bytes>,
    ) -> Option<Box<TracedCall>> {
        if traces::is_enabled() { TracedCall::sample(handle, client, path, metadata, message) } else { None }
    }

    #[cold]
    fn sample(
        handle: &Handle,
        client: &Client,
        path: &'static str,
        metadata: &Metadata,
        message: Option<&Bytes>,
    ) -> Option<Box<TracedCall>> {
        let name = path.trim_start_matches('/');
        let server = match &metadata.trace_context {
            Some(context) => Span::server(name, &context.traceparent, &context.tracestate),
            None => Span::server(name, &[], &[]),
        }?;
        server.set("rpc.method", name);
        server.set("rpc.system.name", "grpc");
        if let Some(address) = client.server_address {
            server.set("server.address", address.ip().to_string());
            server.set("server.port", i64::from(address.port()));
        }
        let operation = message.and_then(|message| operation(handle, &server, path, message.clone()));
        Some(Box::new(TracedCall { operation, server, deadline: metadata.deadline, outcome: None }))
    }

    /// Adds the spans that `work` begins to this call.
    pub fn scope<'a, T: 'a>(&self, work: Pending<'a, T>) -> Pending<'a, T> {
        Box::pin(self.operation.as_ref().unwrap_or(&self.server).scope(work))
    }

    /// Runs a unary call to its end.
    pub fn unary(self: Box<Self>, work: Pending<'_, Answer>) -> Pending<'_, Answer> {
        Box::pin(async move {
            let answer = self.scope(work).await;
            self.end(answer.as_ref().err());
            answer
        })
    }

    /// Ends the call.
    pub fn end(mut self, error: Option<&Status>) {
        self.outcome = Some(error.cloned().map_or(Ok(()), Err));
    }
}

impl Drop for TracedCall {
    fn drop(&mut self) {
        let outcome = self.outcome.take().unwrap_or_else(|| match self.deadline {
            Some(deadline) if deadline <= Instant::now() => Err(Status::deadline_exceeded()),
            _ => Err(Status::canceled()),
        });
        let code = outcome.as_ref().map_or_else(Status::code, |()| Code::Ok);
        self.server.set("rpc.response.status_code", CODE_NAMES[code as usize]);
        // By OpenTelemetry's conventions, the other codes are errors of the client.
        use Code::{DataLoss, DeadlineExceeded, Internal, Unavailable, Unimplemented, Unknown};
        if let (Err(status), Unknown | DeadlineExceeded | Unimplemented | Internal | Unavailable | DataLoss) =
            (&outcome, code)
        {
            self.server.fail(status.message());
        }
    }
}

/// The span of the operation, for the unary calls that have one in etcd. The request is decoded a second time, so that
/// the handlers need not hold a span.
fn operation(handle: &Handle, server: &Span, path: &str, message: Bytes) -> Option<Span> {
    let span;
    match path {
        path::RANGE => {
            let request: RangeRequest = decode(message).ok()?;
            span = server.child("range")?;
            describe_range(handle, &span, &request);
            span.set("keys_only", request.keys_only);
        }
        path::PUT => {
            let request: PutRequest = decode(message).ok()?;
            span = server.child("put")?;
            set_keys(handle, &span, &[("key", &request.key)]);
        }
        path::DELETE_RANGE => {
            let request: DeleteRangeRequest = decode(message).ok()?;
            span = server.child("delete_range")?;
            set_keys(handle, &span, &[("range_begin", &request.key), ("range_end", &request.range_end)]);
        }
        path::TXN => {
            let request = decode_txn(message).ok()?;
            span = server.child("txn")?;
            describe_txn(handle, &span, &request);
        }
        path::COMPACT => {
            let request: CompactionRequest = decode(message).ok()?;
            span = server.child("compact")?;
            span.set("is_physical", request.physical);
            span.set("rev", request.revision);
        }
        path::LEASE_GRANT => {
            let request: LeaseGrantRequest = decode(message).ok()?;
            span = server.child("lease_grant")?;
            span.set("ttl", request.ttl);
        }
        path::LEASE_REVOKE => {
            let request: LeaseRevokeRequest = decode(message).ok()?;
            span = server.child("lease_revoke")?;
            span.set("id", request.id);
        }
        _ => return None,
    }
    Some(span)
}

/// Adds the id to the span of a lease's grant. The member may have chosen it.
pub(super) fn lease_id(id: i64) {
    Span::set_in_scope("id", id);
}

/// Begins a span for the renewal of each lease.
pub(super) fn renewals(ids: &[i64]) -> Vec<Span> {
    ids.iter().map_while(|&id| Span::in_scope("lease_renew").inspect(|span| span.set("id", id))).collect()
}

/// Begins the span of a RangeStream.
pub(super) fn range_stream(handle: &Handle, request: &RangeRequest) -> Option<Span> {
    Span::in_scope("range_streaming").inspect(|span| describe_range(handle, span, request))
}

/// Records the creation of a watcher. The span ends at once, because only spans that have ended are exported.
pub(super) fn watch(handle: &Handle, request: &WatchCreateRequest) {
    if let Some(span) = Span::in_scope("watch") {
        set_keys(handle, &span, &[("key", &request.key), ("range_end", &request.range_end)]);
        span.set("start_rev", request.start_revision);
        span.set("progress_notify", request.progress_notify);
        span.set("prev_kv", request.prev_kv);
        span.set("fragment", request.fragment);
    }
}

fn describe_range(handle: &Handle, span: &Span, request: &RangeRequest) {
    set_keys(handle, span, &[("range_begin", &request.key), ("range_end", &request.range_end)]);
    span.set("rev", request.revision);
    span.set("limit", request.limit);
    span.set("count_only", request.count_only);
}

fn describe_txn(handle: &Handle, span: &Span, txn: &TxnRequest) {
    let success = || {
        txn.success.iter().filter_map(|operation| operation.request.as_ref()).map(|request| match request {
            Request::RequestRange(range) => ("range", &range.key[..], None),
            Request::RequestPut(put) => ("put", &put.key[..], Some(put.lease)),
            Request::RequestDeleteRange(delete) => ("delete_range", &delete.key[..], None),
            Request::RequestTxn(_) => ("txn", &[][..], None),
        })
    };
    let compare_key =
        txn.compare.iter().map(|compare| &compare.key[..]).find(|key| !key.is_empty()).unwrap_or_default();
    let success_key = success().map(|(_, key, _)| key).find(|key| !key.is_empty()).unwrap_or_default();
    set_keys(handle, span, &[("compare_first_key", compare_key), ("success_first_key", success_key)]);
    span.set("success_first_type", success().next().map_or("", |(kind, ..)| kind));
    span.set("success_first_lease", success().find_map(|(.., lease)| lease).unwrap_or(-1));
    span.set("compare_len", txn.compare.len() as i64);
    span.set("success_len", txn.success.len() as i64);
    span.set("failure_len", txn.failure.len() as i64);
    span.set("read_only", check::is_read_only(txn));
}

/// Keys are omitted while authentication is enabled, because a collector has no permissions.
fn set_keys(handle: &Handle, span: &Span, keys: &[(&'static str, &[u8])]) {
    if !handle.is_auth_enabled() {
        keys.iter().for_each(|(name, key)| span.set_bytes(name, key));
    }
}

//! Connects gRPC calls to the audit log. Nothing here runs without `--audit-log`.
//!
//! Every call has an entry, which the gate, the handler and the proposal reach as the [`current`] one. A call that
//! changes something gets one line with its result. Any other call gets a line for each request that is [`refused`],
//! for each [`step`] that writes, and for each [`permitted`] read below `--audit-read-prefixes`.
//!
//! A range is the exception: it gets an [`entry`] only when it needs a line, so that other ranges cost nothing.

mod describe;
mod reads;

pub(super) use describe::{admitted_txn, identify_login, lease, revocation};
pub(super) use reads::{is_recorded_read, lease_keys, permitted};

use crate::client::Client;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use grpc::{Code, Effect, Status};
use node::access::{Access, Credentials};
use node::{Error, Handle};
use proto::etcdserverpb::InternalRaftRequest;
use proto::methods::{Method, path};
use store::Reply;
use store::auth::Operation;
use telemetry::audit::{self, Details, Entry, Log, Name, Verdict};

/// The entry of the call that is being served.
pub(super) fn current(handle: &Handle) -> Option<Entry> {
    handle.settings().audit.as_ref().and_then(|_| audit::current())
}

/// The same, or a new one if the call is a range.
pub(super) fn entry(access: Access<'_>, client: &Client) -> Option<Entry> {
    let log = access.handle.settings().audit.as_ref()?;
    Some(audit::current().unwrap_or_else(|| begin(log, access, client, Name::Rpc("KV", "Range"))))
}

fn begin(log: &Log, access: Access<'_>, client: &Client, name: Name) -> Entry {
    let via = match client {
        Client { is_archiver: true, .. } => "archiver",
        Client { is_console: true, .. } => "console",
        Client { uses_gateway: true, .. } => "gateway",
        _ => "grpc",
    };
    let entry = log.entry(client.flow.address(), via, name);
    let entry = entry.with_certificate(client.certificate_name.as_deref(), client.certificate_serial.as_ref());
    if !matches!(access.credentials, Credentials::CommonName(_)) {
        entry.identify("");
    }
    entry
}

/// Adds to the entry of the call that is being served.
pub(super) fn describe(handle: &Handle, add: impl FnOnce(&mut Details)) {
    if let Some(entry) = current(handle) {
        entry.describe(add);
    }
}

/// Serves a call with an entry. `message` is the request of a unary call.
pub(super) fn call<'a, T: Send + 'a>(
    log: &Log,
    access: Access<'a>,
    client: &Client,
    method: &'static Method,
    message: Bytes,
    served: BoxFuture<'a, Result<T, Status>>,
) -> BoxFuture<'a, Result<T, Status>> {
    let service = method.service.rsplit('.').next().unwrap_or_default();
    let entry = begin(log, access, client, Name::Rpc(service, method.name));
    describe::call(&entry, access.handle, method.path, message);
    Box::pin(async move {
        let result = entry.scope(served).await;
        match &result {
            Ok(_) => entry.end(Verdict::Ok),
            Err(status) if entry.is_recorded() => {
                // A malformed request is refused before its caller is checked. A login has named its own user.
                if !entry.has_user() && !matches!(method.path, path::AUTHENTICATE | path::SURVEY) {
                    entry.identify(&Box::pin(access.user()).await);
                }
                entry.end(verdict(method, status));
            }
            Err(_) => {}
        }
        result
    })
}

fn verdict(method: &Method, status: &Status) -> Verdict {
    let may_take_effect = match status.effect() {
        Effect::Possible => true,
        Effect::Impossible => false,
        Effect::ByCode => match status.code() {
            Code::Unavailable | Code::DeadlineExceeded | Code::Canceled => true,
            // A part of a snapshot may have been sent.
            Code::Internal | Code::Unknown => method.server_streaming,
            _ => false,
        },
    };

    let message = status.message().to_owned();
    if may_take_effect { Verdict::Unknown(message) } else { Verdict::Refused(message) }
}

/// Records that the caller may not perform an operation, unless the call gets a line anyway.
pub(super) fn refused(call: &Entry, operation: Operation<'_>, reason: &str) {
    if !call.is_recorded() {
        let request = call.step();
        request.describe(|details| describe::operation(details, operation));
        request.end(Verdict::Refused(reason.to_owned()));
    }
}

/// The entry of a write that a lock or an election makes for its caller.
pub(super) fn step(call: &Entry, handle: &Handle, command: &InternalRaftRequest) -> Entry {
    let step = call.step();
    step.record(|details| describe::command(details.restart(), handle, command));
    step
}

/// Waits for the proposal of a [`step`].
pub(super) async fn proposal(
    step: Entry,
    proposed: impl Future<Output = Result<Reply, Error>>,
) -> Result<Reply, Error> {
    let result = step.scope(proposed).await;
    step.end(match &result {
        Ok(_) => Verdict::Ok,
        Err(Error::Refused(refusal)) => Verdict::Refused(refusal.message().to_owned()),
        Err(error) => Verdict::Unknown(error.message().into_owned()),
    });
    result
}

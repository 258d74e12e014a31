//! Helpers for all services: decoding, proposing and converting errors.

use bytes::Bytes;
use grpc::{Code, Effect, Status};
use node::{Error, Handle, Origin, Response, Unavailable};
use prost::{DecodeError, Message};
use proto::etcdserverpb::{InternalRaftRequest, TxnRequest};
use proto::methods::path;
use std::borrow::Cow;
use std::future::Future;
use store::{ReadError, Refusal, Reply, check, nested};

pub(super) use crate::status::wire_header;

/// Decodes a request.
pub(super) fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(decode_error)
}

/// Decodes a txn, which may be deeply nested.
pub(super) fn decode_txn(message: Bytes) -> Result<TxnRequest, Status> {
    nested::decode(message).map_err(decode_error)
}

fn decode_error(error: DecodeError) -> Status {
    Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"))
}

/// Encodes a response that is not a [`Reply`] of the store.
pub(super) fn encoded(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Proposes a client's command and returns the encoded response.
pub(super) fn propose<'a>(
    handle: &'a Handle,
    origin: Origin<'_>,
    request: InternalRaftRequest,
) -> impl Future<Output = Result<Bytes, Status>> + Send + use<'a> {
    let proposed = handle.propose_for_client(origin, request, Response::Short);
    async move {
        let reply = proposed.await.map_err(|error| status_of(&error))?;
        // A reply that has its own revision keeps it. Membership replies get 0, and all others the current revision.
        let header = handle.header(match &reply {
            Reply::Members(_) | Reply::MemberAdd(_) => 0,
            _ => handle.revision(),
        });
        Ok(reply.encode(&header).into())
    }
}

/// Counts a write that a stalled member refuses as a failed proposal. In etcd, it would be proposed and time out.
pub(super) fn count_refusal(handle: &Handle, path: &str, message: Option<&Bytes>) {
    let is_write = match (path, message) {
        (path::PUT | path::DELETE_RANGE | path::COMPACT | path::LEASE_GRANT | path::LEASE_REVOKE, _) => true,
        (path::TXN, Some(message)) => decode_txn(message.clone()).is_ok_and(|txn| !check::is_read_only(&txn)),
        _ => false,
    };
    if is_write && handle.outage() == Some(Unavailable::Stalled) {
        node::metrics::proposals_failed(1);
    }
}

/// Waits until the View contains all writes committed before this call.
pub(super) async fn linearizable(handle: &Handle) -> Result<(), Status> {
    Box::pin(handle.linearizable()).await.map_err(|error| status_of(&error))
}

/// Converts an error to a gRPC status.
pub(super) fn status_of(error: &Error) -> Status {
    let message = match error.message() {
        Cow::Borrowed(text) => text.to_owned(),
        Cow::Owned(text) => text,
    };
    Status::new(Code::from_number(error.code()), message).with_effect(effect_of(error))
}

/// What the audit log cannot learn from the code of an error.
fn effect_of(error: &Error) -> Effect {
    match error {
        Error::Unavailable(Unavailable::Unhealthy) => Effect::Impossible,
        Error::Unavailable(reason) if reason.is_timeout() => Effect::Possible,
        _ => Effect::ByCode,
    }
}

/// Converts an error for the lock and election services. etcd builds them on its own client, which keeps the message
/// but turns the code into Unknown. The code is kept for a stopping or stalled member or a full disk, so that the
/// client fails over.
pub(super) fn without_code(error: &Error) -> Status {
    match error {
        Error::Unavailable(Unavailable::Stopped | Unavailable::DiskFull | Unavailable::TimeoutStalled) => {
            status_of(error)
        }
        _ => Status::new(Code::Unknown, error.message().into_owned()).with_effect(effect_of(error)),
    }
}

/// Converts a refusal to a gRPC status.
pub(super) fn refused(refusal: Refusal) -> Status {
    Status::new(Code::from_number(refusal.code()), refusal.message())
}

/// Converts a read error to a gRPC status. A fault halts the member.
pub(super) fn read_error(handle: &Handle, error: ReadError) -> Status {
    match error {
        ReadError::Refusal(refusal) => refused(refusal),
        ReadError::Fault(fault) => failed(handle, fault),
    }
}

/// Halts the member because a read has failed. Returns the status for the call.
pub(super) fn failed(handle: &Handle, fault: store::Fault) -> Status {
    status_of(&handle.fail(fault))
}

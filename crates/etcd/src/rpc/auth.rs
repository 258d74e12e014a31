//! The part of `etcdserverpb.Auth` that reports that authentication is disabled.
//!
//! A client with credentials first requests a token. On this error it continues without one.

use super::answer::{encoded, linearizable, refused, wire_header};
use crate::grpc::Status;
use crate::handle::Handle;
use bytes::Bytes;
use proto::etcdserverpb::{AuthStatusResponse, AuthenticateRequest};
use store::Refusal;

/// The revision of an unmodified auth store. Snapshots contain the same value.
const UNCHANGED: u64 = 1;

pub(super) async fn status(handle: &Handle) -> Result<Bytes, Status> {
    linearizable(handle).await?;
    let header = Some(wire_header(&handle.header(handle.view().revision())));
    Ok(encoded(&AuthStatusResponse { header, enabled: false, auth_revision: UNCHANGED }))
}

/// Fails for all credentials.
pub(super) async fn authenticate(handle: &Handle, _: AuthenticateRequest) -> Result<Bytes, Status> {
    linearizable(handle).await?;
    Err(refused(Refusal::AuthNotEnabled))
}

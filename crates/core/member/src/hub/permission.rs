//! Whether a caller may create a watch, and the reason that a refused watch is given.

use proto::etcdserverpb::WatchCreateRequest;
use store::auth::{Caller, Operation};
use store::{Refusal, View};

/// Returns the name of the caller, who may read the watched range.
pub(super) fn check(view: &View, caller: Caller, request: &WatchCreateRequest) -> Result<String, Refusal> {
    let key = if request.key.is_empty() { b"\0" } else { &request.key[..] };
    view.may(&caller, Operation::Read { key, range_end: &request.range_end })?;
    Ok(caller.user)
}

/// The error as Go's gRPC library prints it. etcd's client compares this text to decide whether to log in again.
pub(super) fn reason(refusal: Refusal) -> String {
    let (code, refusal) = match refusal {
        Refusal::InvalidAuthToken => ("Unauthenticated", refusal),
        Refusal::AuthOldRevision | Refusal::UserEmpty => ("InvalidArgument", refusal),
        _ => ("PermissionDenied", Refusal::PermissionDenied),
    };
    format!("rpc error: code = {code} desc = {refusal}")
}

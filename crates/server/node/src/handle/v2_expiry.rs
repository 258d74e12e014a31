//! The permission to store a directory of API version 2 with a TTL. Its expiry deletes all keys below it as root.
//!
//! Every member checks this, because another one may serve that API. Store must not: etcd and older builds would apply
//! the entry.

use super::View;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest, TxnRequest};
use store::Refusal;
use store::auth::{Caller, Operation};
use v2keys::{Path, Record};

/// Refuses a command that stores such a directory, unless its caller may delete the keys below it.
pub(super) fn check(command: &InternalRaftRequest, view: impl Fn() -> View) -> Result<(), Refusal> {
    let check_put = |put: &PutRequest| {
        let expires = || Record::decode(&put.value).is_some_and(|record| record.is_dir && record.expires.is_some());
        let Some(path) = Path::of_key(&put.key) else { return Ok(()) };
        if !expires() {
            return Ok(());
        }
        let (header, (key, range_end)) = (command.header.clone().unwrap_or_default(), path.descendants());
        let caller = Caller { user: header.username, revision: header.auth_revision };
        let view = view();
        // Store accepts a JWT with a later auth revision, whose permissions this member does not know.
        if caller.revision > view.auth().revision() && caller != Caller::root() {
            // The caller of an election has the highest revision, which a new login does not change.
            return Err(if caller.revision == u64::MAX { Refusal::PermissionDenied } else { Refusal::AuthOldRevision });
        }
        view.may(&caller, Operation::DeleteRange(&DeleteRangeRequest { key, range_end, prev_kv: false }))
    };
    command.put.iter().try_for_each(check_put)?;
    command.txn.iter().try_for_each(|txn| each_put(txn, &check_put))
}

/// Decoding has limited the depth.
fn each_put(txn: &TxnRequest, visit: &impl Fn(&PutRequest) -> Result<(), Refusal>) -> Result<(), Refusal> {
    txn.success.iter().chain(&txn.failure).try_for_each(|operation| match &operation.request {
        Some(Request::RequestPut(put)) => visit(put),
        Some(Request::RequestTxn(nested)) => each_put(nested, visit),
        _ => Ok(()),
    })
}

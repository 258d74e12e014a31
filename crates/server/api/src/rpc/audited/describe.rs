//! Which calls the audit log always records, and which of their fields. It must never read a value or a password.

use bytes::Bytes;
use node::Handle;
use node::access::known_user;
use prost::Message;
use proto::authpb::permission::Type;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{self as pb, InternalRaftRequest, TxnRequest};
use proto::methods::path;
use proto::quoratepb::AddReplicaRequest;
use proto::v3lockpb::UnlockRequest;
use store::auth::Operation;
use store::{check, nested};
use syntax::{Url, hex};
use telemetry::audit::{Branch, Details, Entry};

/// The keys that are listed for the revocation of a lease.
const LEASE_KEYS_MAX: usize = 1024;

/// Requests a line for a call that changes something, logs in or takes a snapshot.
pub(super) fn call(entry: &Entry, handle: &Handle, path: &str, message: Bytes) {
    match path {
        path::PUT => record(entry, message, |out, put| operation(out, Operation::Put(&put))),
        path::DELETE_RANGE => record(entry, message, |out, delete| operation(out, Operation::DeleteRange(&delete))),
        path::TXN => match nested::decode(message) {
            Ok(request) if check::is_read_only(&request) => {}
            request => entry.record(|out| request.iter().for_each(|request| txn(out, request, None, Reads::Omitted))),
        },
        path::COMPACT => record(entry, message, |out, it: pb::CompactionRequest| {
            out.number("compact_revision", it.revision);
        }),
        path::UNLOCK => record(entry, message, |out, it: UnlockRequest| out.key("delete", &it.key, &[], None)),
        path::LEASE_REVOKE => record(entry, message, |out, it: pb::LeaseRevokeRequest| lease(out, it.id)),
        path::AUTHENTICATE => {
            identify_login(entry, handle, &pb::AuthenticateRequest::decode(message).unwrap_or_default().name);
            entry.record(|_| {});
        }
        // The handlers add the id of a lease, and the revision of a snapshot.
        path::LEASE_GRANT | path::SNAPSHOT | path::DEFRAGMENT | path::AUTH_ENABLE | path::AUTH_DISABLE => {
            entry.record(|_| {});
        }
        _ => administration(entry, path, message),
    }
}

fn administration(entry: &Entry, path: &str, message: Bytes) {
    let member = |out: &mut Details, id| out.text("member", &hex(id));
    let user_and_role = |out: &mut Details, user: &str, role: &str| {
        out.text("target_user", user);
        out.text("role", role);
    };
    match path {
        path::MEMBER_ADD => record(entry, message, |out, it: pb::MemberAddRequest| {
            out.flag("learner", it.is_learner);
            peer_urls(out, &it.peer_urls);
        }),
        path::REPLICA_ADD => record(entry, message, |out, it: AddReplicaRequest| peer_urls(out, &it.peer_urls)),
        path::MEMBER_UPDATE => record(entry, message, |out, it: pb::MemberUpdateRequest| {
            member(out, it.id);
            peer_urls(out, &it.peer_urls);
        }),
        path::MEMBER_REMOVE => record(entry, message, |out, it: pb::MemberRemoveRequest| member(out, it.id)),
        path::MEMBER_PROMOTE => record(entry, message, |out, it: pb::MemberPromoteRequest| member(out, it.id)),
        path::MOVE_LEADER => record(entry, message, |out, it: pb::MoveLeaderRequest| member(out, it.target_id)),
        path::ALARM => match pb::AlarmRequest::decode(message) {
            Ok(it) if it.action() != AlarmAction::Get => entry.record(|out| {
                member(out, it.member_id);
                out.text("action", &format!("{} {}", it.action().as_str_name(), it.alarm().as_str_name()));
            }),
            _ => {}
        },
        path::DOWNGRADE => record(entry, message, |out, it: pb::DowngradeRequest| {
            out.text("action", format!("{} {}", it.action().as_str_name(), it.version).trim_end());
        }),
        path::USER_ADD => record(entry, message, |out, it: pb::AuthUserAddRequest| out.text("target_user", &it.name)),
        path::USER_DELETE => record(entry, message, |out, it: pb::AuthUserDeleteRequest| {
            out.text("target_user", &it.name);
        }),
        path::USER_CHANGE_PASSWORD => record(entry, message, |out, it: pb::AuthUserChangePasswordRequest| {
            out.text("target_user", &it.name);
        }),
        path::USER_GRANT_ROLE => record(entry, message, |out, it: pb::AuthUserGrantRoleRequest| {
            user_and_role(out, &it.user, &it.role);
        }),
        path::USER_REVOKE_ROLE => record(entry, message, |out, it: pb::AuthUserRevokeRoleRequest| {
            user_and_role(out, &it.name, &it.role);
        }),
        path::ROLE_ADD => record(entry, message, |out, it: pb::AuthRoleAddRequest| out.text("role", &it.name)),
        path::ROLE_DELETE => record(entry, message, |out, it: pb::AuthRoleDeleteRequest| out.text("role", &it.role)),
        path::ROLE_GRANT_PERMISSION => record(entry, message, |out, it: pb::AuthRoleGrantPermissionRequest| {
            let permission = it.perm.unwrap_or_default();
            out.text("role", &it.name);
            out.text("permission", Type::try_from(permission.perm_type).map_or("unknown", |it| it.as_str_name()));
            out.key("grant", &permission.key, &permission.range_end, None);
        }),
        path::ROLE_REVOKE_PERMISSION => record(entry, message, |out, it: pb::AuthRoleRevokePermissionRequest| {
            out.text("role", &it.role);
            out.key("revoke", &it.key, &it.range_end, None);
        }),
        _ => {}
    }
}

/// An invalid URL is omitted, because it may have a password.
fn peer_urls(out: &mut Details, texts: &[String]) {
    let valid: Vec<&str> = texts.iter().map(String::as_str).filter(|text| Url::parse(text).is_ok()).collect();
    out.text("peer_urls", &valid.join(","));
}

/// Lists the keys of a txn that were omitted before its caller was checked.
pub(in crate::rpc) fn admitted_txn(out: &mut Details, request: &TxnRequest) {
    if out.is_partial() {
        txn(out.restart(), request, None, Reads::Omitted);
    }
}

/// Requests a line, which describes the request unless that is malformed.
fn record<M: Message + Default>(entry: &Entry, message: Bytes, describe: impl FnOnce(&mut Details, M)) {
    entry.record(|out| {
        if let Ok(request) = M::decode(message) {
            describe(out, request);
        }
    });
}

/// Names the user of a login, if it exists.
pub(in crate::rpc) fn identify_login(entry: &Entry, handle: &Handle, name: &str) {
    entry.identify(known_user(handle, name).unwrap_or_default());
}

/// A command of a lock or an election.
pub(super) fn command(out: &mut Details, handle: &Handle, command: &InternalRaftRequest) {
    match command {
        InternalRaftRequest { txn: Some(request), .. } => txn(out, request, None, Reads::Omitted),
        InternalRaftRequest { delete_range: Some(request), .. } => operation(out, Operation::DeleteRange(request)),
        InternalRaftRequest { lease_grant: Some(request), .. } => lease(out, request.id),
        InternalRaftRequest { lease_revoke: Some(request), .. } => revocation(out, handle, request.id),
        _ => {}
    }
}

pub(super) fn operation(out: &mut Details, operation: Operation<'_>) {
    match operation {
        Operation::Read { key, range_end } => out.key("read", key, range_end, None),
        Operation::Put(put) => {
            out.key("put", &put.key, &[], None);
            if put.lease != 0 {
                lease(out, put.lease);
            }
        }
        Operation::DeleteRange(delete) => out.key("delete", &delete.key, &delete.range_end, None),
        Operation::Txn(request) => txn(out, request, None, Reads::Listed),
        Operation::WriteLease(id) | Operation::RenewLease(id) | Operation::ReadLease(id) => lease(out, id),
        Operation::GetUser(name) => out.text("target_user", name),
        Operation::GetRole(name) => out.text("role", name),
        Operation::Open | Operation::Authenticated | Operation::Admin | Operation::ListLeases => {}
    }
}

/// Like [`operation`], and also lists what a write reads with `prev_kv`.
pub(super) fn with_reads(out: &mut Details, request: Operation<'_>) {
    operation(out, request);
    match request {
        Operation::Put(put) if put.prev_kv => out.key("read", &put.key, &[], None),
        Operation::DeleteRange(delete) if delete.prev_kv => out.key("read", &delete.key, &delete.range_end, None),
        _ => {}
    }
}

/// Whether a description has the comparisons, ranges and `prev_kv` of a transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    Listed,
    Omitted,
}

/// The operations of both branches. Decoding has limited the depth.
fn txn(out: &mut Details, request: &TxnRequest, outer: Option<Branch>, reads: Reads) {
    let has_reads = reads == Reads::Listed;
    for compare in request.compare.iter().filter(|_| has_reads) {
        out.key("read", &compare.key, &compare.range_end, outer);
    }
    for (is_success, operations) in [(true, &request.success), (false, &request.failure)] {
        let own = Branch { is_success, is_nested: false };
        let branch = Some(outer.map_or(own, |outer| Branch { is_nested: true, ..outer }));
        for request in operations.iter().filter_map(|operation| operation.request.as_ref()) {
            match request {
                Request::RequestRange(range) if has_reads => out.key("read", &range.key, &range.range_end, branch),
                Request::RequestRange(_) => {}
                Request::RequestPut(put) => {
                    out.key("put", &put.key, &[], branch);
                    if has_reads && put.prev_kv {
                        out.key("read", &put.key, &[], branch);
                    }
                }
                Request::RequestDeleteRange(delete) => {
                    out.key("delete", &delete.key, &delete.range_end, branch);
                    if has_reads && delete.prev_kv {
                        out.key("read", &delete.key, &delete.range_end, branch);
                    }
                }
                Request::RequestTxn(inner) => txn(out, inner, branch, reads),
            }
        }
    }
}

/// In hexadecimal, as `etcdctl` prints it. A JSON number would lose digits in many readers.
pub(in crate::rpc) fn lease(out: &mut Details, id: i64) {
    out.text("lease", &format!("{id:016x}"));
}

/// The keys are those that this member knows when the call arrives.
pub(in crate::rpc) fn revocation(out: &mut Details, handle: &Handle, id: i64) {
    lease(out, id);
    if let Some(found) = handle.view().lease(id) {
        found.keys().take(LEASE_KEYS_MAX).for_each(|key| out.key("delete", key, &[], None));
        out.omit_keys(found.key_count().saturating_sub(LEASE_KEYS_MAX));
    }
}

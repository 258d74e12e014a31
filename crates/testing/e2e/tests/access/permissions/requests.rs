//! Constructors for the requests that several modules send.

use std::fmt;

use bytes::Bytes;
use prost::Message;
use proto::authpb::Permission;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;

use super::model::Span;

/// The password of a user, until a test changes it.
pub const PASSWORD: &str = "secret";

/// No lease expires during a test.
const LEASE_SECONDS: i64 = 86_400;

/// An RPC with an encoded request.
#[derive(Clone)]
pub struct Call {
    pub path: &'static str,
    pub request: Bytes,
    text: String,
}

impl Call {
    pub fn new(path: &'static str, request: impl Message + fmt::Debug) -> Call {
        Call { path, request: request.encode_to_vec().into(), text: format!("{request:?}") }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.path, self.text)
    }
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn range(span: &Span) -> RangeRequest {
    RangeRequest { key: bytes(&span.key), range_end: bytes(&span.end), ..Default::default() }
}

pub fn put(key: &str, lease: i64, prev_kv: bool) -> PutRequest {
    PutRequest { key: bytes(key), value: bytes("value"), lease, prev_kv, ..Default::default() }
}

pub fn delete(span: &Span, prev_kv: bool) -> DeleteRangeRequest {
    DeleteRangeRequest { key: bytes(&span.key), range_end: bytes(&span.end), prev_kv }
}

/// True if the span has no key.
pub fn is_absent(span: &Span) -> Compare {
    let target_union = Some(compare::TargetUnion::Version(0));
    Compare { key: bytes(&span.key), range_end: bytes(&span.end), target_union, ..Default::default() }
}

/// A branch of a txn.
pub fn branch(requests: impl IntoIterator<Item = Request>) -> Vec<RequestOp> {
    requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect()
}

pub fn watch(span: &Span, start_revision: i64) -> Call {
    let create =
        WatchCreateRequest { key: bytes(&span.key), range_end: bytes(&span.end), start_revision, ..Default::default() };
    Call::new(path::WATCH, WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })
}

pub fn lease_grant(id: i64) -> Call {
    Call::new(path::LEASE_GRANT, LeaseGrantRequest { id, ttl: LEASE_SECONDS })
}

pub fn lease_revoke(id: i64) -> Call {
    Call::new(path::LEASE_REVOKE, LeaseRevokeRequest { id })
}

pub fn auth_enable() -> Call {
    Call::new(path::AUTH_ENABLE, AuthEnableRequest {})
}

pub fn authenticate(name: &str, password: &str) -> Call {
    Call::new(path::AUTHENTICATE, AuthenticateRequest { name: name.into(), password: password.into() })
}

pub fn user_add(name: &str) -> Call {
    Call::new(path::USER_ADD, AuthUserAddRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() })
}

pub fn user_get(name: &str) -> Call {
    Call::new(path::USER_GET, AuthUserGetRequest { name: name.into() })
}

pub fn user_delete(name: &str) -> Call {
    Call::new(path::USER_DELETE, AuthUserDeleteRequest { name: name.into() })
}

pub fn user_change_password(name: &str, password: &str, hash: &str) -> Call {
    Call::new(
        path::USER_CHANGE_PASSWORD,
        AuthUserChangePasswordRequest { name: name.into(), password: password.into(), hashed_password: hash.into() },
    )
}

pub fn user_grant_role(user: &str, role: &str) -> Call {
    Call::new(path::USER_GRANT_ROLE, AuthUserGrantRoleRequest { user: user.into(), role: role.into() })
}

pub fn user_revoke_role(user: &str, role: &str) -> Call {
    Call::new(path::USER_REVOKE_ROLE, AuthUserRevokeRoleRequest { name: user.into(), role: role.into() })
}

pub fn role_add(role: &str) -> Call {
    Call::new(path::ROLE_ADD, AuthRoleAddRequest { name: role.into() })
}

pub fn role_get(role: &str) -> Call {
    Call::new(path::ROLE_GET, AuthRoleGetRequest { role: role.into() })
}

pub fn role_delete(role: &str) -> Call {
    Call::new(path::ROLE_DELETE, AuthRoleDeleteRequest { role: role.into() })
}

pub fn role_grant_permission(role: &str, perm_type: i32, span: &Span) -> Call {
    Call::new(
        path::ROLE_GRANT_PERMISSION,
        AuthRoleGrantPermissionRequest {
            name: role.into(),
            perm: Some(Permission { perm_type, key: bytes(&span.key), range_end: bytes(&span.end) }),
        },
    )
}

pub fn role_revoke_permission(role: &str, span: &Span) -> Call {
    Call::new(
        path::ROLE_REVOKE_PERMISSION,
        AuthRoleRevokePermissionRequest { role: role.into(), key: bytes(&span.key), range_end: bytes(&span.end) },
    )
}

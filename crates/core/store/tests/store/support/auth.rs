//! Auth requests, and a store in which authentication is enabled.

use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use store::Store;
use store::auth::Caller;

use super::{apply_all, disk, request, settings};

pub fn by(caller: &Caller, request: Request) -> Request {
    Request { header: Some(caller.header()), ..request }
}

pub fn as_root(request: Request) -> Request {
    by(&Caller::root(), request)
}

pub fn enable() -> Request {
    as_root(Request { auth_enable: Some(Default::default()), ..request() })
}

pub fn disable() -> Request {
    as_root(Request { auth_disable: Some(Default::default()), ..request() })
}

/// The password hash is `secret`.
pub fn add_user(name: &str) -> Request {
    let add = pb::AuthUserAddRequest { name: name.into(), hashed_password: "c2VjcmV0".into(), ..Default::default() };
    as_root(Request { auth_user_add: Some(add), ..request() })
}

pub fn delete_user(name: &str) -> Request {
    as_root(Request { auth_user_delete: Some(pb::AuthUserDeleteRequest { name: name.into() }), ..request() })
}

pub fn change_password(name: &str, hash: &str) -> Request {
    let change =
        pb::AuthUserChangePasswordRequest { name: name.into(), hashed_password: hash.into(), ..Default::default() };
    as_root(Request { auth_user_change_password: Some(change), ..request() })
}

pub fn add_role(name: &str) -> Request {
    as_root(Request { auth_role_add: Some(pb::AuthRoleAddRequest { name: name.into() }), ..request() })
}

pub fn delete_role(role: &str) -> Request {
    as_root(Request { auth_role_delete: Some(pb::AuthRoleDeleteRequest { role: role.into() }), ..request() })
}

pub fn grant_role(user: &str, role: &str) -> Request {
    let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
    as_root(Request { auth_user_grant_role: Some(grant), ..request() })
}

pub fn permit(role: &str, kind: Type, key: &str, end: &str) -> Request {
    let perm =
        Some(Permission { perm_type: kind.into(), key: key.to_owned().into(), range_end: end.to_owned().into() });
    let grant = pb::AuthRoleGrantPermissionRequest { name: role.into(), perm };
    as_root(Request { auth_role_grant_permission: Some(grant), ..request() })
}

/// Adds `root`, and `ann` with the empty roles `one` and `two`, and enables authentication.
pub fn setup() -> Vec<Request> {
    let roles = ["one", "two"].into_iter().flat_map(|role| [add_role(role), grant_role("ann", role)]);
    [add_user("root"), grant_role("root", "root"), add_user("ann")].into_iter().chain(roles).chain([enable()]).collect()
}

/// A store after [`setup`] and these requests, and `ann` as a current caller.
pub fn protected(requests: Vec<Request>) -> (Store, Caller) {
    let mut store = Store::create(&disk(), "store", settings()).unwrap();
    assert!(apply_all(&mut store, [setup(), requests].concat()).refused.is_empty());
    let ann = Caller { user: "ann".into(), revision: store.view().auth().revision() };
    (store, ann)
}

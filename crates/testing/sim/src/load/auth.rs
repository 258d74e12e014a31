//! Generates callers and requests of the Auth service.

use crate::model::{LocalRequest, ROOT};
use fastrand::Rng;
use proto::authpb::permission::Type;
use proto::authpb::{Permission, UserAddOptions};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{self as pb, InternalRaftRequest, TxnRequest};
use store::auth::{Auth, Caller};

/// The users besides root.
pub const USERS: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// The roles besides root. At first each belongs to the user at the same position.
pub const ROLES: [&str; 4] = ["red", "green", "blue", "grey"];

/// The ranges of permissions. They overlap, touch and leave gaps; the last one is invalid. Their first keys differ,
/// because etcd orders permissions with equal first keys by an unstable sort, which the model does not reproduce.
const RANGES: [(&str, &str); 12] = [
    ("\0", "\0"),
    ("key/", "key0"),
    ("key/0", "key/1"),
    ("key/00", "key/12"),
    ("key/03", ""),
    ("key/04", "key/20"),
    ("key/08", "\0"),
    ("key/1", "key/2"),
    ("key/12", "key/18"),
    ("key/18", ""),
    ("key/19", "\0"),
    ("key/21", "key/05"),
];

/// Returns the requests that create all users and roles and enable authentication.
pub fn setup(rng: &mut Rng) -> Vec<InternalRaftRequest> {
    let mut requests = vec![add_user(rng, ROOT), grant_role(ROOT, ROOT)];
    for (user, role) in USERS.into_iter().zip(ROLES) {
        requests.extend([add_user(rng, user), add_role(role), grant_role(user, role)]);
        requests.extend((0..3).map(|_| grant_permission(role, permission(rng))));
    }
    requests.push(enable());
    requests
}

/// Draws a user. The empty name is a client that has not logged in.
fn user(rng: &mut Rng) -> &'static str {
    match rng.u8(..20) {
        0 => "",
        1..6 => ROOT,
        _ => pick(rng, &USERS),
    }
}

/// Draws a caller at a member with this auth revision. Some have a token from an older revision, or from a member that
/// is ahead.
pub fn caller(rng: &mut Rng, revision: u64) -> Caller {
    let revision = match rng.u8(..20) {
        0 => revision.saturating_sub(rng.u64(1..4)).max(1),
        1 => revision + 1,
        _ => revision,
    };
    caller_at(user(rng), revision)
}

/// Returns the caller that the edge resolves for a user.
pub fn caller_at(user: &str, revision: u64) -> Caller {
    Caller { user: user.to_owned(), revision: if user.is_empty() { 0 } else { revision } }
}

/// Generates a request of the Auth service. It is guided by a member's state, so that most changes succeed and
/// authentication is enabled most of the time.
pub fn request(rng: &mut Rng, auth: &Auth) -> InternalRaftRequest {
    let name = if rng.u8(..10) == 0 { ROOT } else { pick(rng, &USERS) }.to_owned();
    let role = if rng.u8(..16) == 0 { ROOT } else { pick(rng, &ROLES) }.to_owned();
    match rng.u8(..4) {
        0 if !auth.is_enabled() => enable(),
        1 if auth.user(&name).is_none() => add_user(rng, &name),
        2 if auth.role(&role).is_none() => add_role(&role),
        3 => read(rng, name, role),
        _ => change(rng, auth, name, role),
    }
}

fn change(rng: &mut Rng, auth: &Auth, name: String, role: String) -> InternalRaftRequest {
    let mut request = InternalRaftRequest::default();
    match rng.u8(..32) {
        0 => return enable(),
        1 => request.auth_disable = Some(pb::AuthDisableRequest {}),
        2 => return add_user(rng, &name),
        3 => request.auth_user_delete = Some(pb::AuthUserDeleteRequest { name }),
        4 => return add_role(&role),
        5 => request.auth_role_delete = Some(pb::AuthRoleDeleteRequest { role }),
        6 => {
            let change = pb::AuthUserChangePasswordRequest { name, hashed_password: hash(rng), ..Default::default() };
            request.auth_user_change_password = Some(change);
        }
        7..15 => return grant_role(&name, &role),
        15..18 => {
            let held = auth.user(&name).and_then(|user| rng.choice(&user.roles));
            return revoke_role(&name, held.unwrap_or(&role));
        }
        18..28 => return grant_permission(&role, permission(rng)),
        _ => {
            let held = auth.role(&role).and_then(|role| rng.choice(&role.key_permission)).cloned();
            let Permission { key, range_end, .. } = held.unwrap_or_else(|| permission(rng));
            request.auth_role_revoke_permission = Some(pb::AuthRoleRevokePermissionRequest { role, key, range_end });
        }
    }
    request
}

fn read(rng: &mut Rng, name: String, role: String) -> InternalRaftRequest {
    let mut request = InternalRaftRequest::default();
    match rng.u8(..9) {
        0 => request.auth_status = Some(pb::AuthStatusRequest {}),
        1 => request.auth_user_list = Some(pb::AuthUserListRequest {}),
        2 => request.auth_role_list = Some(pb::AuthRoleListRequest {}),
        3..5 => request.auth_user_get = Some(pb::AuthUserGetRequest { name }),
        5..7 => request.auth_role_get = Some(pb::AuthRoleGetRequest { role }),
        _ => {
            let simple_token = (0..16).map(|_| rng.alphabetic()).collect();
            request.authenticate = Some(pb::InternalAuthenticateRequest { name, simple_token, ..Default::default() });
        }
    }
    request
}

/// Generates a request of which only the permission check is simulated.
pub fn lookup(rng: &mut Rng, leases: &[i64]) -> LocalRequest {
    match (rng.u8(..4), rng.choice(leases)) {
        (0, _) => LocalRequest::Maintenance,
        (1, _) | (_, None) => LocalRequest::ListLeases,
        (_, Some(&lease)) => LocalRequest::LeaseKeys(lease),
    }
}

/// Gives some puts of a transaction a lease. They then need the permission for its other keys.
///
/// Also turns reversed ranges around. etcd's decision about them depends on the shape of its interval tree, which the
/// model does not reproduce.
pub fn adapt_txn(rng: &mut Rng, txn: &mut TxnRequest, leases: &[i64]) {
    for compare in &mut txn.compare {
        if !compare.range_end.is_empty() && compare.range_end < compare.key {
            std::mem::swap(&mut compare.key, &mut compare.range_end);
        }
    }
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Request::RequestPut(put)) if !put.ignore_lease && rng.u8(..5) == 0 => {
                put.lease = rng.choice(leases).copied().unwrap_or(0);
            }
            Some(Request::RequestTxn(nested)) => adapt_txn(rng, nested, leases),
            _ => {}
        }
    }
}

/// Returns the request that grants a role.
pub fn grant_role(user: &str, role: &str) -> InternalRaftRequest {
    let grant = pb::AuthUserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() };
    InternalRaftRequest { auth_user_grant_role: Some(grant), ..Default::default() }
}

/// Returns the request that revokes a role.
pub fn revoke_role(user: &str, role: &str) -> InternalRaftRequest {
    let revoke = pb::AuthUserRevokeRoleRequest { name: user.to_owned(), role: role.to_owned() };
    InternalRaftRequest { auth_user_revoke_role: Some(revoke), ..Default::default() }
}

fn enable() -> InternalRaftRequest {
    InternalRaftRequest { auth_enable: Some(pb::AuthEnableRequest {}), ..Default::default() }
}

fn add_user(rng: &mut Rng, name: &str) -> InternalRaftRequest {
    let options = rng.bool().then(|| UserAddOptions { no_password: rng.bool() });
    let add = pb::AuthUserAddRequest { name: name.into(), options, hashed_password: hash(rng), ..Default::default() };
    InternalRaftRequest { auth_user_add: Some(add), ..Default::default() }
}

fn add_role(name: &str) -> InternalRaftRequest {
    InternalRaftRequest { auth_role_add: Some(pb::AuthRoleAddRequest { name: name.to_owned() }), ..Default::default() }
}

fn grant_permission(role: &str, permission: Permission) -> InternalRaftRequest {
    let grant = pb::AuthRoleGrantPermissionRequest { name: role.to_owned(), perm: Some(permission) };
    InternalRaftRequest { auth_role_grant_permission: Some(grant), ..Default::default() }
}

fn permission(rng: &mut Rng) -> Permission {
    let (key, range_end) = pick(rng, &RANGES);
    let kind = pick(rng, &[Type::Read, Type::Write, Type::Readwrite, Type::Readwrite]);
    Permission { perm_type: kind.into(), key: key.into(), range_end: range_end.into() }
}

/// Random base64 in place of a password hash, which Store does not interpret.
fn hash(rng: &mut Rng) -> String {
    (0..12).map(|_| rng.alphanumeric()).collect()
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

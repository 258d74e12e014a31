//! Checks an auth request against the state, in etcd's order, and returns what it does. Changes nothing.

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use bytes::Bytes;
use prost::Message;
use proto::authpb::permission::Type;
use proto::authpb::{Permission, Role, User};
use proto::etcdserverpb as pb;

use super::caller::ROOT;
use super::change::AuthChange;
use super::coverage::OPEN_END;
use super::edit::Edit;
use super::order;
use super::request::Request;
use super::state::{Auth, BYTES_MAX, NAME_BYTES_MAX, has_role};
use crate::ids::Index;
use crate::refusal::Refusal;
use crate::reply::AuthBody;

/// Accepts what Go's `base64.StdEncoding` accepts, apart from line breaks.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// The effects of an accepted request. The default has none.
#[derive(Default)]
pub(crate) struct Planned {
    pub(crate) edits: Vec<Edit>,
    /// The effect on tokens.
    pub(crate) tokens: Option<AuthChange>,
    pub(crate) body: AuthBody,
}

type Outcome = Result<Planned, Refusal>;

/// Plans the request of the entry at `index`. The caller's permission has been checked.
pub(crate) fn plan(auth: &Auth, request: &Request, index: Index) -> Outcome {
    let read = |body| Ok(Planned { body, ..Planned::default() });
    let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
    match request {
        Request::Enable => enable(auth),
        Request::Disable => Ok(disable(auth)),
        Request::Authenticate(request) => authenticate(auth, request, index),
        Request::UserAdd(request) => add_user(auth, request),
        Request::UserDelete(request) => delete_user(auth, &request.name),
        Request::UserChangePassword(request) => change_password(auth, request),
        Request::UserGrantRole(request) => grant_role(auth, request),
        Request::UserRevokeRole(request) => revoke_role(auth, request),
        Request::RoleAdd(request) => add_role(auth, &request.name),
        Request::RoleDelete(request) => delete_role(auth, &request.role),
        Request::RoleGrantPermission(request) => grant_permission(auth, request),
        Request::RoleRevokePermission(request) => revoke_permission(auth, request),
        Request::Status => read(AuthBody::Status { enabled: auth.is_enabled(), auth_revision: auth.revision() }),
        Request::UserGet(request) => read(AuthBody::Names(user(auth, &request.name)?.roles.clone())),
        Request::UserList => read(AuthBody::Names(auth.users().map(|user| text(&user.name)).collect())),
        Request::RoleList => read(AuthBody::Names(auth.roles().map(|role| text(&role.name)).collect())),
        Request::RoleGet(request) => read(AuthBody::Permissions(listed_permissions(role(auth, &request.role)?))),
        Request::Malformed | Request::Unsupported(_) => Err(Refusal::InvalidAuthMgmt),
    }
}

fn enable(auth: &Auth) -> Outcome {
    if auth.is_enabled() {
        return Ok(Planned::default());
    }
    if !has_role(auth.user(ROOT).ok_or(Refusal::RootUserNotExist)?, ROOT) {
        return Err(Refusal::RootRoleNotExist);
    }
    let edits = vec![Edit::Status { enabled: Some(true), revision: auth.revision() }];
    Ok(Planned { edits, ..Planned::default() })
}

fn disable(auth: &Auth) -> Planned {
    if !auth.is_enabled() {
        return Planned::default();
    }
    let edits = vec![Edit::Status { enabled: Some(false), revision: auth.revision().saturating_add(1) }];
    Planned { edits, tokens: Some(AuthChange::Disabled), ..Planned::default() }
}

/// The member that proposed the entry has verified the password.
fn authenticate(auth: &Auth, request: &pb::InternalAuthenticateRequest, index: Index) -> Outcome {
    if !auth.is_enabled() {
        return Err(Refusal::AuthNotEnabled);
    }
    if auth.user(&request.name).is_none_or(has_no_password) {
        return Err(Refusal::AuthFailed);
    }
    let login = AuthChange::LoggedIn { user: request.name.clone(), token_prefix: request.simple_token.clone(), index };
    Ok(Planned { tokens: Some(login), ..Planned::default() })
}

fn add_user(auth: &Auth, request: &pb::AuthUserAddRequest) -> Outcome {
    if request.name.is_empty() {
        return Err(Refusal::UserEmpty);
    }
    if auth.user(&request.name).is_some() {
        return Err(Refusal::UserAlreadyExist);
    }
    let options = Some(request.options.unwrap_or_default());
    let new = User { name: new_name(&request.name)?, options, ..User::default() };
    put_user(auth, None, with_password(new, &request.hashed_password)?)
}

fn delete_user(auth: &Auth, name: &str) -> Outcome {
    if auth.is_enabled() && name == ROOT {
        return Err(Refusal::InvalidAuthMgmt);
    }
    let planned = next_revision(auth, vec![Edit::UserDeleted(user(auth, name)?.name.clone())]);
    Ok(Planned { tokens: Some(AuthChange::TokensRevoked { user: name.to_owned() }), ..planned })
}

fn change_password(auth: &Auth, request: &pb::AuthUserChangePasswordRequest) -> Outcome {
    let old = user(auth, &request.name)?;
    let planned = put_user(auth, Some(old), with_password(old.clone(), &request.hashed_password)?)?;
    Ok(Planned { tokens: Some(AuthChange::TokensRevoked { user: request.name.clone() }), ..planned })
}

/// The role `root` can be granted without being added first.
fn grant_role(auth: &Auth, request: &pb::AuthUserGrantRoleRequest) -> Outcome {
    let old = user(auth, &request.user)?;
    if request.role != ROOT {
        role(auth, &request.role)?;
    }
    let Err(at) = old.roles.binary_search(&request.role) else { return Ok(Planned::default()) };
    let mut new = old.clone();
    new.roles.insert(at, request.role.clone());
    put_user(auth, Some(old), new)
}

fn revoke_role(auth: &Auth, request: &pb::AuthUserRevokeRoleRequest) -> Outcome {
    if auth.is_enabled() && request.name == ROOT && request.role == ROOT {
        return Err(Refusal::InvalidAuthMgmt);
    }
    let old = user(auth, &request.name)?;
    put_user(auth, Some(old), without_role(old, &request.role).ok_or(Refusal::RoleNotGranted)?)
}

fn add_role(auth: &Auth, name: &str) -> Outcome {
    if name.is_empty() {
        return Err(Refusal::RoleEmpty);
    }
    if auth.role(name).is_some() {
        return Err(Refusal::RoleAlreadyExist);
    }
    put_role(auth, None, Role { name: new_name(name)?, key_permission: Vec::new() })
}

fn delete_role(auth: &Auth, name: &str) -> Outcome {
    if auth.is_enabled() && name == ROOT {
        return Err(Refusal::InvalidAuthMgmt);
    }
    let mut edits = vec![Edit::RoleDeleted(role(auth, name)?.name.clone())];
    edits.extend(auth.users().filter_map(|user| without_role(user, name)).map(Edit::User));
    Ok(next_revision(auth, edits))
}

fn grant_permission(auth: &Auth, request: &pb::AuthRoleGrantPermissionRequest) -> Outcome {
    let granted = request.perm.as_ref().ok_or(Refusal::PermissionNotGiven)?;
    let Permission { key, range_end, .. } = granted;
    if key.is_empty() || !(range_end.is_empty() || range_end == OPEN_END || key < range_end) {
        return Err(Refusal::InvalidAuthMgmt);
    }
    let old = role(auth, &request.name)?;
    let mut new = old.clone();
    // etcd looks only at the first permission with this key. The same range can therefore occur more than once.
    match new.key_permission.iter_mut().find(|held| held.key == key) {
        Some(first) if first.range_end == range_end => first.perm_type = granted.perm_type,
        _ => order::insert(&mut new.key_permission, granted.clone()),
    }
    put_role(auth, Some(old), new)
}

fn revoke_permission(auth: &Auth, request: &pb::AuthRoleRevokePermissionRequest) -> Outcome {
    let old = role(auth, &request.role)?;
    let mut new = old.clone();
    new.key_permission.retain(|held| held.key != request.key || held.range_end != request.range_end);
    if new.key_permission.len() == old.key_permission.len() {
        return Err(Refusal::PermissionNotGranted);
    }
    put_role(auth, Some(old), new)
}

/// The role `root` is listed with all keys, whatever it was granted.
fn listed_permissions(role: &Role) -> Vec<Permission> {
    if role.name != ROOT {
        return role.key_permission.clone();
    }
    vec![Permission { perm_type: Type::Readwrite.into(), key: Bytes::new(), range_end: OPEN_END.into() }]
}

fn user<'a>(auth: &'a Auth, name: &str) -> Result<&'a User, Refusal> {
    auth.user(name).ok_or(Refusal::UserNotFound)
}

fn role<'a>(auth: &'a Auth, name: &str) -> Result<&'a Role, Refusal> {
    auth.role(name).ok_or(Refusal::RoleNotFound)
}

fn new_name(name: &str) -> Result<Bytes, Refusal> {
    if name.len() > NAME_BYTES_MAX { Err(Refusal::RequestTooLarge) } else { Ok(name.to_owned().into()) }
}

fn has_no_password(user: &User) -> bool {
    user.options.is_some_and(|options| options.no_password)
}

/// `hashed` is in base64. It is ignored for a user without a password.
fn with_password(user: User, hashed: &str) -> Result<User, Refusal> {
    let hashed = if has_no_password(&user) { "" } else { hashed };
    let password = BASE64.decode(hashed.replace(['\r', '\n'], "")).map_err(|_| Refusal::NoPasswordUser)?;
    Ok(User { password: password.into(), ..user })
}

/// `None` if the user does not have the role.
fn without_role(user: &User, role: &str) -> Option<User> {
    let mut new = has_role(user, role).then(|| user.clone())?;
    new.roles.retain(|held| held != role);
    Some(new)
}

fn put_user(auth: &Auth, old: Option<&User>, new: User) -> Outcome {
    check_size(auth, old, &new)?;
    Ok(next_revision(auth, vec![Edit::User(new)]))
}

fn put_role(auth: &Auth, old: Option<&Role>, new: Role) -> Outcome {
    check_size(auth, old, &new)?;
    Ok(next_revision(auth, vec![Edit::Role(new)]))
}

fn check_size<M: Message>(auth: &Auth, old: Option<&M>, new: &M) -> Result<(), Refusal> {
    let size_bytes = auth.size_bytes() - old.map_or(0, M::encoded_len) + new.encoded_len();
    if size_bytes > BYTES_MAX { Err(Refusal::RequestTooLarge) } else { Ok(()) }
}

fn next_revision(auth: &Auth, mut edits: Vec<Edit>) -> Planned {
    edits.push(Edit::Status { enabled: auth.enabled(), revision: auth.revision().saturating_add(1) });
    Planned { edits, ..Planned::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_a_checkpoint_can_hold_is_refused() {
        let user = User { password: vec![0; BYTES_MAX].into(), ..User::default() };
        assert_eq!(put_user(&Auth::default(), None, user).err(), Some(Refusal::RequestTooLarge));
    }
}

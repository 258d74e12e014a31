//! Decodes the auth requests of the log. etcd writes all of them there, including reads.

use std::fmt;

use prost::Message;
use proto::etcdserverpb as pb;

use super::decide::Operation;

/// The field numbers of the requests that introduce a name.
const USER_ADD: u32 = 1100;
const ROLE_ADD: u32 = 1200;

/// A request of the Auth service.
pub(crate) enum Request {
    Enable,
    Disable,
    Status,
    Authenticate(pb::InternalAuthenticateRequest),
    UserAdd(pb::AuthUserAddRequest),
    UserDelete(pb::AuthUserDeleteRequest),
    UserGet(pb::AuthUserGetRequest),
    UserChangePassword(pb::AuthUserChangePasswordRequest),
    UserGrantRole(pb::AuthUserGrantRoleRequest),
    UserRevokeRole(pb::AuthUserRevokeRoleRequest),
    UserList,
    RoleList,
    RoleAdd(pb::AuthRoleAddRequest),
    RoleDelete(pb::AuthRoleDeleteRequest),
    RoleGet(pb::AuthRoleGetRequest),
    RoleGrantPermission(pb::AuthRoleGrantPermissionRequest),
    RoleRevokePermission(pb::AuthRoleRevokePermissionRequest),
    /// etcd before 3.7 logs requests for names that are not UTF-8. No user or role has such a name, so they fail.
    Malformed,
    /// A change that cannot be applied as etcd would, with the reason. It stops the member, but only if its caller is
    /// permitted: etcd logs the requests of any client.
    Unsupported(String),
}

impl Request {
    /// Decodes a field of `InternalRaftRequest`; `None` if it is not an auth request. The bytes are copied,
    /// because the state must not keep an entry alive.
    pub(crate) fn decode(field: u32, body: &[u8]) -> Option<Request> {
        let decoded = match field {
            1000 => Ok(Request::Enable),
            1011 => Ok(Request::Disable),
            1012 => Message::decode(body).map(Request::Authenticate),
            1013 => Ok(Request::Status),
            USER_ADD => Message::decode(body).map(Request::UserAdd),
            1101 => Message::decode(body).map(Request::UserDelete),
            1102 => Message::decode(body).map(Request::UserGet),
            1103 => Message::decode(body).map(Request::UserChangePassword),
            1104 => Message::decode(body).map(Request::UserGrantRole),
            1105 => Message::decode(body).map(Request::UserRevokeRole),
            1106 => Ok(Request::UserList),
            1107 => Ok(Request::RoleList),
            ROLE_ADD => Message::decode(body).map(Request::RoleAdd),
            1201 => Message::decode(body).map(Request::RoleDelete),
            1202 => Message::decode(body).map(Request::RoleGet),
            1203 => Message::decode(body).map(Request::RoleGrantPermission),
            1204 => Message::decode(body).map(Request::RoleRevokePermission),
            _ => return None,
        };
        Some(match decoded {
            Ok(request) if request.needs_hashing() => {
                Request::Unsupported("an unhashed password from an etcd older than 3.5".into())
            }
            Ok(request) => request,
            Err(error) if matches!(field, USER_ADD | ROLE_ADD) => {
                Request::Unsupported(format!("a malformed user or role ({error})"))
            }
            Err(_) => Request::Malformed,
        })
    }

    /// Whether each etcd member would hash the password with its own random salt, so that their states differ.
    fn needs_hashing(&self) -> bool {
        let (name, plain, hashed) = match self {
            Request::UserAdd(add) if !add.options.is_some_and(|options| options.no_password) => {
                (&add.name, &add.password, &add.hashed_password)
            }
            Request::UserChangePassword(change) => (&change.name, &change.password, &change.hashed_password),
            _ => return false,
        };
        !name.is_empty() && !plain.is_empty() && hashed.is_empty()
    }

    /// What the caller needs permission for.
    pub(crate) fn operation(&self) -> Operation<'_> {
        match self {
            Request::Status | Request::Authenticate(_) => Operation::Open,
            Request::UserGet(request) => Operation::GetUser(&request.name),
            Request::RoleGet(request) => Operation::GetRole(&request.role),
            _ => Operation::Admin,
        }
    }
}

/// Omits the content, which may be a password or a token.
impl fmt::Debug for Request {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Request").finish_non_exhaustive()
    }
}

//! Turns authentication on, and logs in as a user who is not root.

use anyhow::Result;
use bytes::Bytes;
use prost::Message;
use proto::authpb::{Permission, permission};
use proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest, AuthenticateResponse,
};
use proto::methods::path;

use crate::load::{self, endpoint::Endpoint};
use crate::request::{PASSWORD, USER, login_request};

const ROLE: &str = "bench";
const ROOT: &str = "root";

/// What the user may read and write: the key that is read for the revision, the keys of datasets, and keys that
/// begin with a hex digit.
const RANGES: [(&str, &str); 4] = [("\0", ""), ("/registry/", "/registry0"), ("0", ":"), ("a", "g")];

/// Creates root and the user of the loads, and enables authentication. Returns the user's token.
///
/// # Errors
/// When a request fails.
pub fn enable(endpoint: &Endpoint) -> Result<String> {
    send(endpoint, path::ROLE_ADD, &AuthRoleAddRequest { name: ROLE.into() })?;
    for (key, end) in RANGES {
        let perm_type = permission::Type::Readwrite.into();
        let perm = Some(Permission { perm_type, key: Bytes::from(key), range_end: Bytes::from(end) });
        send(endpoint, path::ROLE_GRANT_PERMISSION, &AuthRoleGrantPermissionRequest { name: ROLE.into(), perm })?;
    }
    for (user, role) in [(ROOT, ROOT), (USER, ROLE)] {
        let add = AuthUserAddRequest { name: user.into(), password: PASSWORD.into(), ..Default::default() };
        send(endpoint, path::USER_ADD, &add)?;
        send(endpoint, path::USER_GRANT_ROLE, &AuthUserGrantRoleRequest { user: user.into(), role: role.into() })?;
    }
    send(endpoint, path::AUTH_ENABLE, &AuthEnableRequest {})?;
    let login: AuthenticateResponse = load::call(endpoint, path::AUTHENTICATE, &login_request())?;
    Ok(login.token)
}

/// Sends a request and discards its response.
fn send(endpoint: &Endpoint, path: &str, request: &impl Message) -> Result<()> {
    load::call(endpoint, path, request)
}

//! `etcdserverpb.Auth.Authenticate`: a token for a password.
//!
//! The password is verified here, outside the apply path. The entry that follows names only the user and the token.
//! A member that is starting or stalled proposes no entry, and issues a token that only it accepts.

use super::answer::{encoded, refused, status_of, wire_header};
use super::failover;
use super::gate::Permit;
use auth::PASSWORD_BYTES_MAX;
use bytes::Bytes;
use fair::Flow;
use grpc::Status;
use node::access::{audit_password_check, log_failed_login};
use node::{Error, Handle, Origin, Response, Unavailable};
use proto::etcdserverpb::{
    AuthenticateRequest, AuthenticateResponse, InternalAuthenticateRequest, InternalRaftRequest,
};
use store::auth::{Caller, NAME_BYTES_MAX};
use store::{Refusal, Reply};

/// A login fails if the user's password changes during this many attempts.
const ATTEMPTS_MAX: usize = 3;

pub(super) async fn authenticate(permit: Permit<'_>, request: AuthenticateRequest) -> Result<Bytes, Status> {
    let is_local = match permit.handle().diversion() {
        Some(Unavailable::Starting | Unavailable::Stalled) => true,
        // A client with a password asks before it resumes a watch, even if it needs no token.
        Some(Unavailable::Leaderless) => permit.retries() && !permit.handle().is_auth_enabled(),
        _ => false,
    };
    if is_local {
        return log_in_locally(&permit, request).await;
    }
    let request = shortened(request);
    let response = log_in(permit.handle(), permit.flow(), &request).await;
    if let Err(error @ Error::Refused(Refusal::AuthFailed | Refusal::NoPasswordUser)) = &response {
        log_failed_login(permit.handle(), permit.flow().address(), &request.name, error);
    }
    match response {
        // The login may have arrived before this member knew that it cannot serve.
        Err(Error::Unavailable(reason)) if permit.retries() && reason.is_timeout() => Err(failover::repeat_call()),
        response => Ok(encoded(&response.map_err(|error| status_of(&error))?)),
    }
}

async fn log_in_locally(permit: &Permit<'_>, request: AuthenticateRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    // It is read first, so a change of the password during the check invalidates the token.
    let auth_revision = handle.with_auth(|auth| auth.revision());
    let user = check_password(permit, request.name, request.password).await?;
    if user.is_empty() {
        return Err(refused(Refusal::AuthNotEnabled));
    }
    let token = handle.tokens().issue_local(&user, auth_revision).await.map_err(|error| status_of(&error.into()))?;
    Ok(encoded(&AuthenticateResponse { header: Some(wire_header(&handle.header(handle.revision()))), token }))
}

/// Checks a password against this member's users, without a quorum and without a token. Returns the user, which is
/// nobody while authentication is off.
pub(super) async fn check_password(permit: &Permit<'_>, name: String, password: String) -> Result<String, Status> {
    let (handle, flow) = (permit.handle(), permit.flow());
    let AuthenticateRequest { name, password } = shortened(AuthenticateRequest { name, password });
    if !handle.is_auth_enabled() {
        return Ok(String::new());
    }
    let stored = || handle.with_auth(|auth| auth.password_hash(&name)).ok().flatten();
    let (passwords, hash) = (handle.passwords(), stored());
    if hash.as_ref().is_some_and(|hash| passwords.recalls(flow, &name, &password, hash)) {
        return Ok(name);
    }
    let matches = passwords.verify_and_remember(flow, &name, password, hash.clone()).await;
    if matches.map_err(|error| status_of(&error.into()))? && stored() == hash {
        audit_password_check();
        return Ok(name);
    }
    let error = Refusal::AuthFailed.into();
    log_failed_login(handle, flow.address(), &name, &error);
    Err(status_of(&error))
}

/// A request with the same result that holds little memory. Any client can make thousands of logins wait.
fn shortened(AuthenticateRequest { name, password }: AuthenticateRequest) -> AuthenticateRequest {
    // No user has a longer name, or an empty one. The name is copied to free its spare capacity.
    let name = if name.len() <= NAME_BYTES_MAX { name.as_str() } else { "" };
    AuthenticateRequest { name: name.to_owned(), password: password.chars().take(PASSWORD_BYTES_MAX).collect() }
}

async fn log_in(
    handle: &Handle,
    flow: &Flow,
    AuthenticateRequest { name, password }: &AuthenticateRequest,
) -> Result<AuthenticateResponse, Error> {
    handle.linearizable().await?;
    for _ in 0..ATTEMPTS_MAX {
        let (hash, checked_revision) = handle.with_auth(|auth| (auth.password_hash(name), auth.revision()));
        let hash = hash?;
        if !handle.passwords().verify(flow, name, password.clone(), hash.clone()).await? {
            break;
        }
        let prefix = handle.tokens().new_prefix();
        let login =
            InternalAuthenticateRequest { name: name.clone(), simple_token: prefix.clone(), ..Default::default() };
        let command = InternalRaftRequest { authenticate: Some(login), ..Default::default() };
        let origin = Origin { caller: &Caller::default(), flow };
        let Reply::Login(reply) = handle.propose_for_client(origin, command, Response::Short).await? else {
            unreachable!("a login has a Login reply");
        };
        // The password may have changed before the entry was applied. Other changes of users and roles do not matter.
        if reply.auth_revision == checked_revision
            || handle.with_auth(|auth| auth.password_hash(name)) == Ok(hash.clone())
        {
            let caller = Caller { user: name.clone(), revision: reply.auth_revision };
            let token = handle.tokens().issue(caller, &hash.unwrap_or_default(), &prefix, reply.index).await?;
            tracing::debug!("user-name" = name, "authenticated a user");
            return Ok(AuthenticateResponse { header: Some(wire_header(&handle.header(reply.revision))), token });
        }
        tracing::info!("revision when password checked became stale; retrying");
    }
    Err(Refusal::AuthFailed.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_login_keeps_only_what_decides_it() {
        let request = |name, password| AuthenticateRequest { name: "n".repeat(name), password: "p".repeat(password) };
        assert_eq!(shortened(request(NAME_BYTES_MAX, 72)), request(NAME_BYTES_MAX, 72));
        assert_eq!(shortened(request(NAME_BYTES_MAX + 1, 1 << 20)), request(0, 72));
    }
}

//! `etcdserverpb.Auth`: users, roles and the switch. Authenticate is in `login.rs`.
//!
//! As in etcd, requests are applied as entries, even those that only read. An entry never contains a password.

use super::answer::{encoded, linearizable, propose, refused, status_of, wire_header};
use super::gate::Permit;
use super::revocations;
use bytes::Bytes;
use grpc::{Code, Status};
use proto::etcdserverpb::{self as pb, InternalRaftRequest};
use store::Refusal;
use store::auth::NAME_BYTES_MAX;

pub(super) async fn status(permit: Permit<'_>, _: pb::AuthStatusRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    linearizable(handle).await?;
    let view = handle.view();
    Ok(encoded(&pb::AuthStatusResponse {
        header: Some(wire_header(&handle.header(view.revision()))),
        enabled: view.auth().is_enabled(),
        auth_revision: view.auth().revision(),
    }))
}

pub(super) async fn user_add(permit: Permit<'_>, mut request: pb::AuthUserAddRequest) -> Result<Bytes, Status> {
    check_name(&request.name)?;
    let password = std::mem::take(&mut request.password);
    if !request.options.as_ref().is_some_and(|options| options.no_password) {
        request.hashed_password = hash(&permit, password).await?;
    }
    submit(permit, InternalRaftRequest { auth_user_add: Some(request), ..Default::default() }).await
}

/// Without a password, the client's `hashed_password` is stored, as in etcd.
pub(super) async fn change_password(
    permit: Permit<'_>,
    mut request: pb::AuthUserChangePasswordRequest,
) -> Result<Bytes, Status> {
    let password = std::mem::take(&mut request.password);
    if !password.is_empty() {
        request.hashed_password = hash(&permit, password).await?;
    }
    submit(permit, InternalRaftRequest { auth_user_change_password: Some(request), ..Default::default() }).await
}

pub(super) async fn role_add(permit: Permit<'_>, request: pb::AuthRoleAddRequest) -> Result<Bytes, Status> {
    check_name(&request.name)?;
    revocations::check_new_role(permit.handle(), &request.name).await?;
    submit(permit, InternalRaftRequest { auth_role_add: Some(request), ..Default::default() }).await
}

pub(super) async fn enable(permit: Permit<'_>, request: pb::AuthEnableRequest) -> Result<Bytes, Status> {
    if let Some(obstacle) = permit.handle().obstacle_to_auth() {
        return Err(Status::new(
            Code::FailedPrecondition,
            format!("etcdserver: cannot enable authentication: {obstacle}"),
        ));
    }
    submit(permit, InternalRaftRequest { auth_enable: Some(request), ..Default::default() }).await
}

pub(super) async fn disable(permit: Permit<'_>, request: pb::AuthDisableRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_disable: Some(request), ..Default::default() }).await
}

pub(super) async fn user_get(permit: Permit<'_>, request: pb::AuthUserGetRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_user_get: Some(request), ..Default::default() }).await
}

pub(super) async fn user_list(permit: Permit<'_>, request: pb::AuthUserListRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_user_list: Some(request), ..Default::default() }).await
}

pub(super) async fn user_delete(permit: Permit<'_>, request: pb::AuthUserDeleteRequest) -> Result<Bytes, Status> {
    revocations::before_deletion(permit.handle(), &request.name, permit.is_from(&request.name)).await?;
    submit(permit, InternalRaftRequest { auth_user_delete: Some(request), ..Default::default() }).await
}

pub(super) async fn grant_role(permit: Permit<'_>, request: pb::AuthUserGrantRoleRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_user_grant_role: Some(request), ..Default::default() }).await
}

pub(super) async fn revoke_role(permit: Permit<'_>, request: pb::AuthUserRevokeRoleRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_user_revoke_role: Some(request), ..Default::default() }).await
}

pub(super) async fn role_get(permit: Permit<'_>, request: pb::AuthRoleGetRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_role_get: Some(request), ..Default::default() }).await
}

pub(super) async fn role_list(permit: Permit<'_>, request: pb::AuthRoleListRequest) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_role_list: Some(request), ..Default::default() }).await
}

pub(super) async fn role_delete(permit: Permit<'_>, request: pb::AuthRoleDeleteRequest) -> Result<Bytes, Status> {
    revocations::check_deleted_role(&request.role)?;
    submit(permit, InternalRaftRequest { auth_role_delete: Some(request), ..Default::default() }).await
}

pub(super) async fn grant_permission(
    permit: Permit<'_>,
    request: pb::AuthRoleGrantPermissionRequest,
) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_role_grant_permission: Some(request), ..Default::default() }).await
}

pub(super) async fn revoke_permission(
    permit: Permit<'_>,
    request: pb::AuthRoleRevokePermissionRequest,
) -> Result<Bytes, Status> {
    submit(permit, InternalRaftRequest { auth_role_revoke_permission: Some(request), ..Default::default() }).await
}

async fn submit(permit: Permit<'_>, command: InternalRaftRequest) -> Result<Bytes, Status> {
    // Such a member would exit at the entry, and again at each start.
    if let Some(id) = permit.handle().peers().member_without_auth() {
        let text =
            format!("etcdserver: member {id:x} runs a version of Quorate without authentication; upgrade it first");
        return Err(Status::new(Code::FailedPrecondition, text));
    }
    if !permit.handle().with_auth(|auth| auth.has_space_for(&command)) {
        return Err(refused(Refusal::RequestTooLarge));
    }
    propose(permit.handle(), permit.origin(), command).await
}

async fn hash(permit: &Permit<'_>, password: String) -> Result<String, Status> {
    permit.handle().passwords().hash(permit.flow(), password).await.map_err(|error| status_of(&error.into()))
}

/// An etcd member exits if it has to store a longer name.
fn check_name(name: &str) -> Result<(), Status> {
    if name.len() > NAME_BYTES_MAX { Err(refused(Refusal::RequestTooLarge)) } else { Ok(()) }
}

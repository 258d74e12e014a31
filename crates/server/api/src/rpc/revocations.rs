//! What requests about users and roles mean for the certificates of `etcdutl cluster`.
//!
//! All of this happens before a proposal. An applied entry must have the same effect as in etcd.

use super::answer::{linearizable, status_of};
use grpc::{Code, Status};
use node::Handle;
use proto::authpb::User;
use store::auth::ROOT;
use tls::{Holder, HolderKind};

/// Revokes the certificates of a user that is about to be deleted, so that no later user of that name revives them.
pub(super) async fn revoke_user(handle: &Handle, name: &str) -> Result<(), Status> {
    if !handle.settings().is_generated || name == ROOT || Holder::new(HolderKind::Client, name, 0).is_none() {
        return Ok(());
    }
    linearizable(handle).await?;
    let is_seen = handle.settings().certificates.clients().iter().any(|(it, _)| it.holder.is_some() && it.user == name);
    // Revocations stay forever, and some programs create a user with a password for each session.
    let may_have_folder =
        |user: &User| is_seen || user.password.is_empty() || user.roles.iter().any(|it| it == name || it == ROOT);
    if !handle.with_auth(|auth| auth.user(name).is_some_and(may_have_folder)) {
        return Ok(());
    }
    let holder = handle.settings().certificates.ledger().current(HolderKind::Client, name);
    handle.revoke(&holder).await.map_err(|error| status_of(&error))
}

/// Refuses to revoke the host of a member. That could cost the quorum, and cannot be undone.
pub(super) async fn check_new_role(handle: &Handle, role: &str) -> Result<(), Status> {
    let Some(Holder { kind: HolderKind::Host, name, .. }) = Holder::revoked_by(role.as_bytes()) else { return Ok(()) };
    linearizable(handle).await?;
    if handle.view().roster().members().any(|member| member.name == name) {
        let text = format!("etcdserver: {name} is a member; run `etcdutl cluster remove-member {name}` to revoke it");
        return Err(Status::new(Code::FailedPrecondition, text));
    }
    Ok(())
}

/// Refuses to undo a revocation.
pub(super) fn check_deleted_role(role: &str) -> Result<(), Status> {
    let text = "etcdserver: this role records a revocation, and cannot be deleted";
    Holder::revoked_by(role.as_bytes()).map_or(Ok(()), |_| Err(Status::new(Code::FailedPrecondition, text)))
}

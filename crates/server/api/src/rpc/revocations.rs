//! What requests about users and roles mean for the certificates of `etcdutl cluster`.
//!
//! All of this happens before a proposal. An applied entry must have the same effect as in etcd.

use super::answer::{linearizable, status_of};
use grpc::{Code, Status};
use node::Handle;
use proto::authpb::User;
use std::time::Duration;
use store::auth::ROOT;
use tls::{HOLDER_ROLE, Holder, HolderKind};

/// A revocation of the highest number would leave none for a later holder.
const GENERATION_MAX: u64 = u64::MAX / 2;

/// How long the connections of a user that deletes itself stay open, so that it gets the response.
const SELF_DELETION_TIME: Duration = Duration::from_secs(3);

/// Revokes the certificates of the user `name`, so that no later user revives them. This must come before the deletion,
/// because the call or the member can end between the two.
pub(super) async fn before_deletion(handle: &Handle, name: &str, is_caller: bool) -> Result<(), Status> {
    let Some(holder) = holder(handle, name).await? else { return Ok(()) };
    if is_caller {
        handle.settings().certificates.spare(name.to_owned(), SELF_DELETION_TIME);
    }
    handle.revoke(&holder).await.map_err(|error| status_of(&error))
}

/// The holder of a user's certificates, if it can have any.
async fn holder(handle: &Handle, name: &str) -> Result<Option<Holder>, Status> {
    if !handle.settings().is_generated || name == ROOT || Holder::new(HolderKind::Client, name, 0).is_none() {
        return Ok(None);
    }
    linearizable(handle).await?;
    let (view, register) = (handle.view(), &handle.settings().certificates);
    // After a restore, a certificate can be newer than the revocations suggest.
    let mut ledger = register.ledger();
    register.clients().into_iter().filter_map(|(it, _)| it.holder).for_each(|seen| ledger.issue(seen));
    // Revocations stay forever, and some programs create a user with a password for each session.
    let may_have_folder = |user: &&User| {
        user.password.is_empty()
            || user.roles.iter().any(|it| it == HOLDER_ROLE || it == ROOT)
            || view.auth().role(name).is_some()
            || ledger.valid(HolderKind::Client).any(|it| it.name == name)
    };
    Ok(view.auth().user(name).filter(may_have_folder).map(|_| ledger.current(HolderKind::Client, name)))
}

/// Refuses to revoke the host of a member. That could cost the quorum, and cannot be undone.
pub(super) async fn check_new_role(handle: &Handle, role: &str) -> Result<(), Status> {
    let Some(Holder { kind, name, generation }) = Holder::revoked_by(role.as_bytes()) else { return Ok(()) };
    linearizable(handle).await?;
    if generation > GENERATION_MAX {
        return Err(Status::new(Code::InvalidArgument, "etcdserver: the generation of this revocation is too high"));
    } else if kind == HolderKind::Host && handle.view().roster().members().any(|member| member.name == name) {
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

//! `--initial-auth`: creates the user root and enables authentication in a new or restored cluster.
//!
//! Each step follows from the replicated state. Any number of members can therefore take them at once, and a restart
//! continues them.

use crate::handle::{Error, Handle};
use auth::Secret;
use fair::Flow;
use proto::authpb::UserAddOptions;
use proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, InternalRaftRequest,
};
use std::time::Duration;
use store::auth::{Caller, ROOT};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const OTHER_PASSWORD: &str = "the user root exists without the password in --initial-root-password-file: start with its \
                              password in that file, or delete the user through a member without the flag";

/// Returns when authentication is enabled, or an operator has disabled it in this cluster. The member must have caught up.
pub async fn enable_initial_auth(handle: &Handle) {
    while let Some(step) = next_step(handle) {
        match propose(handle, step.clone()).await {
            Ok(()) => {}
            Err(_) if handle.is_stopping() => return std::future::pending().await,
            // Another member was first.
            Err(Error::Refused(_)) if next_step(handle) != Some(step) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot enable authentication for --initial-auth yet");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
    if !handle.is_auth_enabled() {
        tracing::warn!(
            "authentication has been disabled, so every client may do everything; run `etcdctl auth enable`"
        );
    }
}

/// Adds the password only here, because each hash has another salt, and steps are compared.
async fn propose(handle: &Handle, mut step: InternalRaftRequest) -> Result<(), Error> {
    if let Some(obstacle) = step.auth_enable.and_then(|_| handle.obstacle_to_auth()) {
        return Err(Error::Other(obstacle));
    }

    if let Some(Secret(password)) = handle.settings().initial_root_password.clone() {
        let (passwords, flow) = (handle.passwords(), Flow::default());
        if let Some(user) = &mut step.auth_user_add {
            user.hashed_password = passwords.hash(&flow, password).await?;
            user.options = Some(UserAddOptions { no_password: false });
        } else if step.auth_user_grant_role.is_some() || step.auth_enable.is_some() {
            // An existing root with another password must not get the role root, because anyone may have created it.
            let hash = handle.with_auth(|auth| auth.user(ROOT).map(|root| root.password.clone()));
            if !passwords.verify(&flow, ROOT, password, hash).await? {
                return Err(Error::Other(OTHER_PASSWORD.to_owned()));
            }
        }
    }
    handle.propose(InternalRaftRequest { header: Some(Caller::root().header()), ..step }).await.map(drop)
}

/// Whether authentication has yet to be enabled. If it is disabled before any member is published, that is the state of
/// a backup, and no decision about this cluster.
pub fn is_pending(handle: &Handle) -> bool {
    let view = handle.view();
    let is_new = || view.roster().members().all(|member| member.client_urls.is_empty());
    handle.settings().initial_auth && view.auth().enabled().is_none_or(|is_enabled| !is_enabled && is_new())
}

/// Enables authentication that a backup has disabled. This must precede the publication, which ends [`is_pending`].
pub(super) async fn enable_after_restore(handle: &Handle) -> Result<(), Error> {
    if is_pending(handle) && handle.with_auth(|auth| auth.enabled().is_some()) {
        handle.linearizable().await?;
        enable_initial_auth(handle).await;
    }
    Ok(())
}

fn next_step(handle: &Handle) -> Option<InternalRaftRequest> {
    let view = handle.view();
    let auth = view.auth();
    let (root, mut step) = (|| ROOT.to_owned(), InternalRaftRequest::default());
    let user = auth.user(ROOT);
    let done = [auth.role(ROOT).is_some(), user.is_some(), user.is_some_and(|user| user.roles.contains(&root()))];
    match done {
        _ if !is_pending(handle) => return None,
        [false, ..] => step.auth_role_add = Some(AuthRoleAddRequest { name: root() }),
        [_, false, _] => {
            let options = Some(UserAddOptions { no_password: true });
            step.auth_user_add = Some(AuthUserAddRequest { name: root(), options, ..Default::default() });
        }
        [.., false] => step.auth_user_grant_role = Some(AuthUserGrantRoleRequest { user: root(), role: root() }),
        _ => step.auth_enable = Some(AuthEnableRequest {}),
    }
    Some(step)
}

//! `--initial-auth`: creates the user root and enables authentication in a new cluster.
//!
//! Each step follows from the replicated state. Any number of members can therefore take them at once, and a restart
//! continues them.

use crate::handle::{Error, Handle};
use proto::authpb::UserAddOptions;
use proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, InternalRaftRequest,
};
use std::time::Duration;
use store::auth::{Auth, Caller, ROOT};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns when authentication is enabled, or an operator has changed users or roles. The member must have caught up.
pub async fn enable_initial_auth(handle: &Handle) {
    while let Some(step) = handle.with_auth(next_step) {
        match handle.propose(InternalRaftRequest { header: Some(Caller::root().header()), ..step.clone() }).await {
            Ok(_) => {}
            Err(_) if handle.is_stopping() => return std::future::pending().await,
            // Another member was first.
            Err(Error::Refused(_)) if handle.with_auth(next_step) != Some(step) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot enable authentication for --initial-auth yet");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

fn next_step(auth: &Auth) -> Option<InternalRaftRequest> {
    let (root, mut step) = (|| ROOT.to_owned(), InternalRaftRequest::default());
    let user = auth.user(ROOT);
    let done = [auth.role(ROOT).is_some(), user.is_some(), user.is_some_and(|user| user.roles.contains(&root()))];
    // Each step raises the auth revision by one. So does every other change, including `auth disable`.
    let expected = Auth::default().revision() + done.iter().filter(|is_done| **is_done).count() as u64;
    match done {
        _ if auth.is_enabled() || auth.revision() != expected => return None,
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

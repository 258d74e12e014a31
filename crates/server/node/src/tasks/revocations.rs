//! Adds the revocations that this member knows to a replicated state that lacks them, as it does after a restore.

use crate::handle::Handle;
use std::time::Duration;
use tls::{Holder, HolderKind};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until shutdown. The member must have been published.
pub async fn replicate_revocations(handle: Handle) {
    let mut changes = handle.settings().certificates.changes();
    loop {
        let ledger = handle.settings().certificates.ledger();
        // The ledger may be that of another cluster, and must not cut off a member that has no later host.
        let is_in_use = |it: &Holder| {
            it.kind == HolderKind::Host
                && handle.view().roster().members().any(|member| member.name == it.name)
                && ledger.valid(HolderKind::Host).all(|host| host.name != it.name)
        };
        let is_missing = |it: &Holder| handle.with_auth(|auth| auth.role(&it.revocation()).is_none());
        for holder in ledger.revocations() {
            if is_missing(&holder)
                && !is_in_use(&holder)
                && let Err(error) = handle.revoke(&holder).await
            {
                tracing::debug!(%error, "a revocation was not added to the cluster");
                break;
            }
        }
        if ledger.revocations().any(|it| is_missing(&it)) {
            tokio::time::sleep(RETRY_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

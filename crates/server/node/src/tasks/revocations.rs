//! Adds the revocations that this member knows to a replicated state that lacks them, as it does after a restore.

use crate::handle::Handle;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until shutdown. The member must have been published.
pub async fn replicate_revocations(handle: Handle) {
    loop {
        let ledger = handle.settings().certificates.ledger();
        for holder in ledger.revocations() {
            if handle.with_auth(|auth| auth.role(&holder.revocation()).is_none())
                && let Err(error) = handle.revoke(&holder).await
            {
                tracing::debug!(%error, "a revocation was not added to the cluster");
                break;
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

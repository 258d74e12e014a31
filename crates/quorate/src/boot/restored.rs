//! Tells whether restored data would begin a cluster, or join one that has begun without it.

use super::rejoin::Survey;
use disk::OsDisk;
use member::boot::Opened;
use net::Dialer;

/// Whether the data is restored, and no leader has added to it.
pub fn is_unused(opened: &Opened<OsDisk>) -> bool {
    opened.history.card(&opened.store.view(), &opened.core.status()).is_unused_restore
}

/// Whether a peer shows that the cluster has begun. The members then compare their histories themselves.
pub async fn joins(dialer: &Dialer, opened: &Opened<OsDisk>) -> bool {
    let view = opened.store.view();
    let others = view.roster().members().filter(|member| member.id != opened.identity.member_id);
    let urls: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    Survey::take(dialer, &urls).await.has_begun(opened.identity.cluster_id)
}

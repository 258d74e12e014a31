//! Asks the members that have run in this history what this member has missed. `member::history::Testimony` says why.

use super::membership::{Cluster, FetchError, fetch_cluster};
use super::remote::lock;
use super::transport::Transport;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The time between two rounds. A refused peer calls much more often, and anyone can call.
const PAUSE: Duration = Duration::from_millis(500);

/// Returns after a round that began after this call. Callers that wait at the same time share one.
pub(super) async fn ask(transport: &Transport) {
    let called = Instant::now();
    let mut last = transport.witnesses_asked.lock().await;
    if let Some(last) = *last {
        if last > called {
            return;
        }
        tokio::time::sleep_until(last + PAUSE).await;
    }
    *last = Some(Instant::now());
    let members = transport.local.members();
    let is_witness = |id| id != transport.identity.member_id && !transport.strangers.excludes(id);
    let witnesses = members.iter().filter(|member| !member.client_urls.is_empty() && is_witness(member.id));
    let urls = witnesses.flat_map(|member| &member.peer_urls);
    let lists = join_all(urls.map(|url| fetch_own_cluster(transport, url))).await;
    let own = transport.local.card();
    for list in lists.iter().flatten() {
        lock(&transport.testimony).record(&own, &list.members, list.card.as_ref());
    }
}

/// Begins a round in the background, unless one is in progress.
pub(super) fn ask_soon(transport: &Arc<Transport>) {
    if transport.witnesses_asked.try_lock().is_ok() {
        let asking = transport.clone();
        transport.runtimes.links.spawn(os::threads::guarded(async move { ask(&asking).await }));
    }
}

/// Fetches the member list at `url`, if it is one of this cluster.
pub(super) async fn fetch_own_cluster(transport: &Transport, url: &str) -> Result<Cluster, FetchError> {
    let cluster = fetch_cluster(&transport.dialer, url, transport.timeouts.dial).await?;
    let is_same = cluster.id == transport.identity.cluster_id;
    is_same.then_some(cluster).ok_or_else(|| FetchError::Invalid("it belongs to another cluster".to_owned()))
}

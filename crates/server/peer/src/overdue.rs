//! Checks a peer that has run, although this member knows nothing of that start.
//!
//! A new or restored cluster can serve before all its initial members have started. If the missing host then starts etcd
//! on its old data, it has the right ids and shows no card. It could be elected, and would stop the cluster or append its
//! old entries to it. Such a peer is therefore heard only once its member list shows that it has not run, or another
//! member confirms that it has run in this history.

use super::membership::{Cluster, FetchError, fetch_cluster};
use super::other_histories;
use super::remote::{Remote, lock};
use super::transport::Transport;
use futures_util::future::join_all;
use proto::quoratepb::OtherHistory;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The witnesses may not have applied the peer's start yet, so they are asked again after this time.
const PAUSE: Duration = Duration::from_secs(1);

/// Whether the member `id` must pass [`check`] before it is heard, unless it shows a card.
fn is_unchecked(transport: &Transport, id: u64) -> bool {
    transport.member(id).is_some_and(|remote| !remote.is_checked.load(Ordering::Relaxed))
        && transport.card().is_overdue(id, transport.local.members().len())
}

/// Whether to read a request of the member `id` that has no card. The request waits for the check, because etcd repeats a
/// dropped proposal only after seconds.
pub(super) async fn hears(transport: &Transport, id: u64) -> bool {
    let Some(remote) = transport.member(id).filter(|_| is_unchecked(transport, id)) else { return true };
    let Some(url) = remote.url().filter(|_| !transport.strangers.excludes(id)) else { return false };
    check(transport, &remote, &url).await.unwrap_or(false)
}

/// Checks a peer that has answered without a card. Returns false, and excludes it, if it has run in another history.
pub(super) async fn check(transport: &Transport, remote: &Remote, url: &str) -> Result<bool, FetchError> {
    if is_unchecked(transport, remote.id) && fetch(transport, url).await?.has_run(remote.id).is_some() {
        ask_witnesses(transport, || is_unchecked(transport, remote.id)).await;
        if is_unchecked(transport, remote.id) {
            other_histories::exclude(transport, remote, url, OtherHistory::default());
            return Ok(false);
        }
    }
    // From now on the peer may publish its URLs at any moment, and it may be the one that tells this member so.
    remote.is_checked.store(true, Ordering::Relaxed);
    transport.strangers.admit(remote.id);
    Ok(true)
}

/// Asks the members that have run in this history what this member has missed. Asks again if `is_in_doubt` after that.
pub(super) async fn ask_witnesses(transport: &Transport, is_in_doubt: impl Fn() -> bool) {
    let members = transport.local.members();
    let is_witness = |id| id != transport.identity.member_id && !transport.strangers.excludes(id);
    for pause in [Duration::ZERO, PAUSE] {
        if !is_in_doubt() {
            return;
        }
        tokio::time::sleep(pause).await;
        let witnesses = members.iter().filter(|member| !member.client_urls.is_empty() && is_witness(member.id));
        let lists = join_all(witnesses.flat_map(|member| &member.peer_urls).map(|url| fetch(transport, url))).await;
        let own = transport.local.card();
        for list in lists.iter().flatten() {
            lock(&transport.testimony).record(&own, &list.members, list.card.as_ref());
        }
    }
}

async fn fetch(transport: &Transport, url: &str) -> Result<Cluster, FetchError> {
    let cluster = fetch_cluster(&transport.dialer, url, transport.timeouts.dial).await?;
    let is_same = cluster.id == transport.identity.cluster_id;
    is_same.then_some(cluster).ok_or_else(|| FetchError::Invalid("it belongs to another cluster".to_owned()))
}

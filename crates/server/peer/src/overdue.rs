//! Checks a peer without a card that has run, although this member knows nothing of that start.
//!
//! A forgotten host that starts etcd on the data of an earlier cluster has the right cluster id. It could be elected, and
//! would stop this cluster or append its old entries to it. Two kinds of such peers can be recognised: an initial member
//! whose first start is still awaited, and a sender that is not in the member list. But this member may only lag, so it
//! looks for evidence before it refuses them.

use super::hashes::{self, PeerHash};
use super::membership::FetchError;
use super::remote::{Remote, lock};
use super::transport::Transport;
use super::{other_histories, witnesses};
use proto::quoratepb::OtherHistory;
use std::sync::atomic::Ordering;

/// The witnesses may not have applied the peer's start when they are first asked.
const ROUNDS: usize = 2;

/// Whether to read a request without a card. It waits for the check, because etcd repeats a dropped proposal only after
/// seconds. `peer_urls` are those that the sender names.
pub(super) async fn hears(transport: &Transport, id: u64, peer_urls: Vec<String>) -> bool {
    let Some(remote) = transport.member(id) else { return hears_unlisted(transport, id, peer_urls).await };
    if !is_unchecked(transport, &remote) {
        return true;
    }
    let Some(url) = remote.url().filter(|_| !transport.strangers.excludes(id)) else { return false };
    check(transport, &remote, &url).await.unwrap_or(false)
}

async fn hears_unlisted(transport: &Transport, id: u64, peer_urls: Vec<String>) -> bool {
    let is_suspect = || {
        let members = transport.local.members();
        // A removed member must get to the refusal that makes it exit.
        let is_known = transport.local.is_removed(id) || members.iter().any(|member| member.id == id);
        !is_known && transport.card().suspects_unlisted(members.len()) && !lock(&transport.testimony).lists(id)
    };
    let is_stranger = remains(transport, is_suspect).await;
    if is_stranger {
        transport.strangers.record_caller(OtherHistory { id, peer_urls, ..OtherHistory::default() });
    }
    !is_stranger
}

/// Checks a member that has answered at `url`. Returns false, and excludes it, if it has run in another history.
pub(super) async fn check(transport: &Transport, remote: &Remote, url: &str) -> Result<bool, FetchError> {
    if is_unchecked(transport, remote)
        && witnesses::fetch_own_cluster(transport, url).await?.has_run(remote.id).is_some()
        && remains(transport, || is_unchecked(transport, remote)).await
        && !has_own_keys(transport, remote).await
    {
        other_histories::exclude(transport, remote, url, OtherHistory::default());
        return Ok(false);
    }
    // From now on the peer may publish its URLs at any moment, and it may be the one that tells this member so.
    remote.is_checked.store(true, Ordering::Relaxed);
    transport.strangers.admit(remote.id);
    Ok(true)
}

fn is_unchecked(transport: &Transport, remote: &Remote) -> bool {
    !remote.is_checked.load(Ordering::Relaxed)
        && transport.card().is_overdue(remote.id, transport.local.members().len())
}

/// Whether a suspicion outlasts the answers of the witnesses.
async fn remains(transport: &Transport, is_suspect: impl Fn() -> bool) -> bool {
    for _ in 0..ROUNDS {
        if !is_suspect() {
            return false;
        }
        witnesses::ask(transport).await;
    }
    is_suspect()
}

/// Whether the peer has the keys of this member, among them a write of this history. That is the last evidence if the
/// witnesses are down, and the peer is needed for a quorum. Hashing is slow, so each revision is compared once.
async fn has_own_keys(transport: &Transport, remote: &Remote) -> bool {
    let card = transport.card();
    let revision = card.lineage.revision;
    if card.has_leader || !card.lineage.has_changed_keys() || remote.compared.load(Ordering::Relaxed) == revision {
        return false;
    }
    let fetch = hashes::fetch_as_it_is(transport, remote, revision);
    let Ok(Some(answer)) = tokio::time::timeout(transport.timeouts.snapshot, fetch).await else { return false };
    let is_equal = match answer {
        PeerHash::Hash(peer) => {
            let local = transport.local.clone();
            let own = tokio::task::spawn_blocking(move || local.hash_kv(revision)).await;
            own.is_ok_and(|own| own.is_ok_and(|own| own.hash == peer.hash))
        }
        PeerHash::FutureRevision | PeerHash::Compacted => false,
    };
    if !is_equal {
        remote.compared.store(revision, Ordering::Relaxed);
    }
    is_equal
}

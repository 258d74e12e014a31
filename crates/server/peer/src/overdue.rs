//! Checks a peer without a summary that has run, although this member knows nothing of that start.
//!
//! A forgotten host that starts etcd on the data of an earlier cluster has the right cluster id. It could be elected,
//! and would stop this cluster or append its old entries to it. Two kinds of such peers can be recognised: an initial
//! member whose first start is still awaited, and a sender that is not in the member list. But this member may only
//! lag, so it asks the other members before it refuses them.
//!
//! Equal keys are no evidence of one history. A restored cluster repeats the expiry of a lease at the same revision,
//! and a new one the writes of a set-up script.

use super::membership::FetchError;
use super::remote::Remote;
use super::transport::Transport;
use super::{other_histories, witnesses};
use member::ids::MemberId;
use proto::quoratepb::OtherHistory;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The witnesses may not have applied the peer's start when they are first asked.
const ROUNDS: usize = 2;
/// Anyone can call under any id.
const VERDICTS_MAX: usize = 64;

/// Whether to read a request without a summary. It waits for the check, because etcd repeats a dropped proposal only
/// after seconds. `peer_urls` are those that the sender names.
pub(super) async fn hears(transport: &Arc<Transport>, id: MemberId, peer_urls: Vec<String>) -> bool {
    let Some(remote) = transport.member(id) else { return hears_unlisted(transport, id, peer_urls).await };
    if !is_unchecked(transport, &remote) {
        return true;
    }

    let Some(url) = remote.url() else { return false };
    if transport.strangers.excludes(id) {
        return false;
    }

    check(transport, &remote, &url).await.unwrap_or(false)
}

/// The sender is refused only if a majority of the voters does not know it. Those can elect a leader without it, so the
/// refusal costs no quorum. With fewer witnesses, the sender may have replaced them while this member was down.
async fn hears_unlisted(transport: &Arc<Transport>, id: MemberId, peer_urls: Vec<String>) -> bool {
    // etcd always names its URLs. Without them a sender gets no response, so it cannot be elected.
    if peer_urls.is_empty() || !is_unlisted_suspect(transport, id) {
        return true;
    }

    // Only its first request waits for the witnesses, because it may be the leader.
    let earlier = transport.verdicts.lock().get(&id).copied();
    if earlier.is_none() && !remains(transport, || is_unlisted_suspect(transport, id)).await {
        return true;
    }

    // A refusal must outlast the failure of a witness. It ends when one of them lists the sender.
    let is_heard = earlier != Some(false) && !witnesses::have_quorum(transport);
    let mut verdicts = transport.verdicts.lock();
    verdicts.insert(id, is_heard);
    if verdicts.len() > VERDICTS_MAX {
        verdicts.pop_last();
    }

    if !is_heard {
        transport.strangers.record_caller(OtherHistory { id: id.0, peer_urls, ..OtherHistory::default() });
    }
    witnesses::ask_soon(transport);
    is_heard
}

/// Whether neither this member nor a witness knows the sender `id`, and it can be a forgotten machine.
fn is_unlisted_suspect(transport: &Transport, id: MemberId) -> bool {
    let members = transport.local.members();
    // A removed member must get to the refusal that makes it exit.
    if transport.local.is_removed(id) || members.iter().any(|member| MemberId(member.id) == id) {
        return false;
    }

    transport.summary().suspects_unlisted(members.len()) && !transport.witness_reports.lock().lists(id)
}

/// Checks a member that has answered at `url`. Returns false, and excludes it, if it has run in another history.
pub(super) async fn check(transport: &Transport, remote: &Remote, url: &str) -> Result<bool, FetchError> {
    if is_unchecked(transport, remote)
        && witnesses::fetch_own_cluster(transport, url).await?.has_run(remote.id).is_some()
        && remains(transport, || is_unchecked(transport, remote)).await
    {
        other_histories::exclude(transport, remote, url, OtherHistory::default());
        return Ok(false);
    }

    // From now on the peer may publish its URLs at any moment, and it may be the one that tells this member so.
    remote.is_checked.store(true, Ordering::Relaxed);
    transport.strangers.admit(remote.id);
    Ok(true)
}

/// Whether the first start of this peer is overdue, and it has not passed [`check`] yet.
fn is_unchecked(transport: &Transport, remote: &Remote) -> bool {
    !remote.is_checked.load(Ordering::Relaxed)
        && transport.summary().is_overdue(remote.id, transport.local.members().len())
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

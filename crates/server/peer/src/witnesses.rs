//! Asks the members that have run in this history what this member has missed. `member::history::WitnessReports` says
//! why.

use super::membership::{Cluster, FetchError, fetch_cluster};
use super::transport::Transport;
use futures_util::future::join_all;
use member::ids::MemberId;
use proto::etcdserverpb::Member;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// The time between two rounds. A refused peer calls much more often, and anyone can call.
const PAUSE: Duration = Duration::from_millis(500);

/// Whether a majority of the voters has answered in the last round.
pub(super) fn have_quorum(transport: &Transport) -> bool {
    transport.has_quorum_of_witnesses.load(Ordering::Relaxed)
}

/// Returns after a round that began after this call. Callers that wait at the same time share one.
pub(super) async fn ask(transport: &Transport) {
    let called = Instant::now();
    let mut last = transport.last_round.lock().await;
    if let Some(began) = *last {
        if began > called {
            return;
        }
        tokio::time::sleep_until(began + PAUSE).await;
    }

    let began = Instant::now();
    let members = transport.local.members();
    let answered = join_all(members.iter().map(|member| hear(transport, member, &members))).await;

    let voters = members.iter().filter(|member| !member.is_learner).count();
    let heard =
        members.iter().zip(&answered).filter(|(member, has_answered)| !member.is_learner && **has_answered).count();
    let has_quorum = 2 * heard > voters;
    transport.has_quorum_of_witnesses.store(has_quorum, Ordering::Relaxed);
    *last = Some(began);
}

/// Records what a member knows. Returns whether it is this one, or a witness that knows no other members than these.
/// A majority of an outdated list may be no quorum.
async fn hear(transport: &Transport, member: &Member, members: &[Member]) -> bool {
    if MemberId(member.id) == transport.identity.member_id {
        return true;
    }
    if member.client_urls.is_empty() || transport.strangers.excludes(MemberId(member.id)) {
        return false;
    }

    let lists = join_all(member.peer_urls.iter().map(|url| fetch_own_cluster(transport, url))).await;
    let own = transport.local.summary();
    let is_known = |id| transport.local.is_removed(id) || members.iter().any(|member| MemberId(member.id) == id);

    for list in lists.iter().flatten() {
        let is_witness = transport.witness_reports.lock().record(&own, &list.members, list.summary.as_ref());
        if is_witness && list.members.iter().all(|listed| is_known(listed.id)) {
            return true;
        }
    }
    false
}

/// Begins a round in the background, unless one is in progress.
pub(super) fn ask_soon(transport: &Arc<Transport>) {
    if transport.last_round.try_lock().is_ok() {
        let asking = transport.clone();
        transport.runtimes.links.spawn(os::threads::guarded(async move { ask(&asking).await }));
    }
}

/// Fetches the member list at `url`, if it is one of this cluster.
pub(super) async fn fetch_own_cluster(transport: &Transport, url: &str) -> Result<Cluster, FetchError> {
    let cluster = fetch_cluster(&transport.dialer, url, transport.timeouts.dial).await?;
    if cluster.id != transport.identity.cluster_id {
        return Err(FetchError::Invalid("it belongs to another cluster".to_owned()));
    }

    Ok(cluster)
}

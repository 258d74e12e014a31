//! This member's place in the cluster: publishing it, keeping its links in sync with the roster, and its removal.

use super::initial_auth;
use super::markers::with_marker;
use crate::handle::Handle;
use disk::OsDisk;
use member::boot::removal;
use member::ids::{Index, MemberId};
use member::{Fault, first_start};
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use std::collections::BTreeSet;
use std::time::Duration;
use store::roster::Member;
use syntax::{Url, Version};
use tokio::sync::watch;

/// How long a member of a new cluster waits for the version before it serves clients.
const READY_TIMEOUT: Duration = Duration::from_secs(4);
/// The maximum time to wait for committed entries to be replayed before serving the peer port.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of election timeouts without a leader after which a restarted member opens its client port. An election
/// takes up to two.
const MISSING_QUORUM_TIMEOUTS: u32 = 3;
/// How long a removed member waits for its disk before it stops serving.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between attempts to publish.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Completes a first start: waits until an entry from a leader is durable in the log, then removes the first-start
/// marker. Only after that may peers learn that this member has run.
///
/// # Errors
/// If the marker cannot be removed. A failed sync is not retried.
pub async fn complete_first_start(handle: &Handle, disk: &OsDisk) -> Result<(), Fault> {
    let mut changes = handle.status_changes();
    while handle.peers().is_checking_first_start() {
        match handle.linearizable().await {
            // The leader has passed the first-start check. Its read index is an entry of its own term, which this
            // member has applied.
            Ok(_) => {
                let (disk, is_unconfirmed) = (disk.clone(), handle.peers().are_unconfirmed());
                let ended = tokio::task::spawn_blocking(move || first_start::end(&disk, is_unconfirmed)).await;
                let Ok(ended) = ended else { return std::future::pending().await };
                ended?;
                handle.peers().end_first_start_check();
            }
            Err(_) if handle.is_stopping() => return std::future::pending().await,
            Err(error) => {
                tracing::debug!(%error, "no entries received from a leader yet");
                let _ = tokio::time::timeout(RETRY_INTERVAL, changes.changed()).await;
            }
        }
    }
    Ok(())
}

/// Publishes this member's name and client URLs. Retries until they are committed.
pub async fn publish(handle: &Handle, name: &str, client_urls: &[Url]) {
    let attributes =
        Attributes { name: name.to_owned(), client_urls: client_urls.iter().map(Url::to_string).collect() };
    let request = InternalRaftRequest {
        cluster_member_attr_set: Some(ClusterMemberAttrSetRequest {
            member_id: handle.settings().member_id.0,
            member_attributes: Some(attributes),
        }),
        ..InternalRaftRequest::default()
    };
    let mut changes = handle.status_changes();
    loop {
        let attempt = async {
            let first = member::history::first_request(&handle.peers().summary());
            if let Some(first) = first {
                handle.propose(first).await?;
            }
            // The check of a restored member lasts until here.
            handle.peers().end_first_start_check();
            initial_auth::enable_after_restore(handle).await?;
            handle.propose(request.clone()).await
        };
        match attempt.await {
            Ok(_) => {
                tracing::info!(
                    local_member_id = format!("{:x}", handle.settings().member_id),
                    "published local member to cluster through raft"
                );
                return;
            }
            Err(error) if handle.is_stopping() => {
                tracing::debug!(%error, "not published: this member is stopping");
                return std::future::pending().await;
            }
            Err(error) => tracing::warn!(%error, "failed to publish local member to cluster through raft"),
        }
        // Retry immediately if the leader changes.
        let _ = tokio::time::timeout(RETRY_INTERVAL, changes.changed()).await;
    }
}

/// Resolves when this member has replayed its log up to `committed` and has found no leader for some time. Never
/// resolves for a member that has not been published before, because its data may be incomplete.
pub async fn await_missing_quorum(handle: &Handle, committed: Index) {
    let is_replayed = handle.roster_changes().wait_for(|_| handle.view().applied() >= committed).await.is_ok();
    let settings = handle.settings();
    let has_served = handle.view().roster().get(settings.member_id).is_some_and(|me| !me.client_urls.is_empty());
    let mut changes = handle.status_changes();
    let may_serve = is_replayed && has_served && !initial_auth::is_pending(handle);
    while may_serve && changes.wait_for(|status| !status.has_live_leader()).await.is_ok() {
        let found = changes.wait_for(|status| status.has_live_leader());
        match tokio::time::timeout(MISSING_QUORUM_TIMEOUTS * settings.election_timeout, found).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => break,
            Err(_) => return,
        }
    }
    std::future::pending().await
}

/// Whether this member replaces a lost one, and the leader has yet to promote it.
pub fn awaits_promotion(handle: &Handle) -> bool {
    let id = handle.settings().member_id;
    member::rejoin::promotions(handle.view().roster()).any(|learner| learner == id)
}

/// Resolves when [`awaits_promotion`] is false, and Core knows that too.
pub async fn await_promotion(handle: &Handle) {
    drop(handle.roster_changes().wait_for(|_| !awaits_promotion(handle)).await);
    let is_voter = handle.view().voters().contains(&handle.settings().member_id);
    drop(handle.status_changes().wait_for(|status| !is_voter || !status.is_learner).await);
}

/// Waits briefly for the cluster version. No call needs it, but some clients cannot parse `not_decided` in `/version`.
pub async fn await_version(handle: &Handle) {
    let mut changes = handle.roster_changes();
    let decided = changes.wait_for(|_| handle.view().roster().cluster_version().is_some());
    let _ = tokio::time::timeout(READY_TIMEOUT, decided).await;
}

/// Creates the initial peer links. A joining member uses the member list that it has fetched.
///
/// Other members first apply their committed entries, which include the initial members of a new cluster. A peer that
/// connected earlier would be refused, and both sides would log that. Peers also ask immediately for the member list
/// and for which members have run.
pub async fn create_initial_links(
    handle: &Handle,
    mut changes: watch::Receiver<u64>,
    committed: Index,
    join_members: Vec<Member>,
) {
    if !join_members.is_empty() {
        return link(handle, join_members.iter());
    }
    let applied = changes.wait_for(|_| handle.view().applied() >= committed);
    if tokio::time::timeout(REPLAY_TIMEOUT, applied).await.is_err() {
        tracing::debug!(committed = committed.0, "committed entries are not applied yet; serving the peer port anyway");
    }
    link(handle, handle.view().roster().members());
}

/// Keeps the peer links in sync with the roster, and logs changes of the cluster version. A joining member keeps its
/// initial links while the roster is empty.
pub async fn follow_roster(handle: Handle, mut changes: watch::Receiver<u64>) {
    let mut logged = None;
    loop {
        let view = handle.view();
        if let Some(version) = view.roster().cluster_version().and_then(Version::parse) {
            log_version(logged.replace(version), version);
        }
        if view.roster().members().next().is_some() {
            link(&handle, view.roster().members());
        }
        drop(view);
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// etcd's lines about the cluster version. Its procedure for upgrades waits for them.
fn log_version(before: Option<Version>, after: Version) {
    let short = |version: Version| format!("{}.{}", version.major, version.minor);
    match before {
        Some(before) if before == after => {}
        Some(before) => tracing::info!(from = short(before), to = short(after), "updated cluster version"),
        None => tracing::info!(cluster_version = short(after), "set initial cluster version"),
    }
}

fn link<'a>(handle: &Handle, members: impl Iterator<Item = &'a Member>) {
    let me = handle.settings().member_id;
    let remotes = members.filter(|member| member.id != me).map(|member| (member.id, member.peer_urls.clone()));
    handle.peers().set_remotes(remotes.collect());
}

/// Deletes the record of a removal. Call this when a quorum has accepted this member.
pub async fn forget_removal(disk: OsDisk) {
    with_marker(&disk, removal::forget).await;
}

/// Resolves when this member has been removed from its cluster, and records and logs that.
pub async fn removed(
    handle: Handle,
    disk: OsDisk,
    mut changes: watch::Receiver<u64>,
    reports: watch::Receiver<BTreeSet<MemberId>>,
) {
    let me = handle.settings().member_id;
    let applied = async { changes.wait_for(|_| handle.view().roster().is_removed(me)).await.is_ok() };
    let reporters = tokio::select! {
        true = applied => None,
        Some(reporters) = removal_reported(&handle, reports) => Some(hex_list(&reporters)),
        else => std::future::pending().await,
    };
    let _ = tokio::time::timeout(RECORD_TIMEOUT, with_marker(&disk, removal::record)).await;
    if handle.is_leaving() {
        // A report can overtake the entry, for which the request that removes this member still waits.
        let applied = changes.wait_for(|_| handle.view().applied() >= handle.status().commit);
        drop(tokio::time::timeout(handle.settings().request_timeout, applied).await);
    }
    let mistake = reporters
        .as_ref()
        .map(|_| "if that peer was started with --force-new-cluster by mistake, stop it and start this member again");
    tracing::error!(
        "remote-peer-id" = reporters,
        advice = "to start a new member here, move the data directory aside",
        note = mistake,
        "the member has been permanently removed from the cluster"
    );
}

/// Resolves when a restored cluster has taken the place of this one, and records and logs that.
pub async fn replaced(disk: OsDisk, mut reports: watch::Receiver<Option<Member>>) {
    let Some(member) = reports.wait_for(Option::is_some).await.ok().and_then(|report| report.clone()) else {
        return std::future::pending().await;
    };

    let _ = tokio::time::timeout(RECORD_TIMEOUT, with_marker(&disk, removal::record_replacement)).await;
    tracing::error!(
        "remote-peer-id" = %member.id.hex(),
        "remote-peer-urls" = ?member.peer_urls,
        advice = "give the clients the endpoints of the new cluster; `etcdutl cluster add-member` adds this host to it",
        "a restored cluster has replaced this one, so this member stops for good"
    );
}

/// Waits for reports of this member's removal that its cluster does not refute. Returns their senders, or `None` at
/// shutdown.
///
/// A peer that was started with `--force-new-cluster` reports all others as removed. A linearizable read refutes that,
/// because it would have applied a committed removal. A member that has had no leader since its start does not try the
/// read: members that return after their cluster was continued without them must not form a second one.
async fn removal_reported(
    handle: &Handle,
    mut reports: watch::Receiver<BTreeSet<MemberId>>,
) -> Option<BTreeSet<MemberId>> {
    let mut refuted = BTreeSet::new();
    loop {
        let reporters = reports.wait_for(|reporters| *reporters != refuted).await.ok()?.clone();
        let voters = handle.view().voters();
        let remaining = voters.iter().filter(|id| !reporters.contains(id)).count();
        if handle.status().leader_changes == 0 || remaining <= voters.len() / 2 {
            return Some(reporters);
        }
        let read = tokio::select! {
            read = handle.linearizable() => read,
            Ok(()) = reports.changed() => continue,
        };
        if handle.is_stopping() {
            return None;
        }
        if read.is_err() || handle.view().roster().is_removed(handle.settings().member_id) {
            return Some(reporters);
        }
        tracing::error!(
            "remote-peer-id" = hex_list(&reporters),
            advice = "stop that peer, move its data aside and keep it, and replace it: it was probably started with \
                      --force-new-cluster, and may have writes that exist nowhere else",
            "a peer reports that this member was removed, but a quorum confirms that it was not"
        );
        refuted = reporters;
    }
}

fn hex_list(ids: &BTreeSet<MemberId>) -> String {
    ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(",")
}

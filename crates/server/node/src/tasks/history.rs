//! Stops a history that has replaced an older one, or confirms it. `member/src/history/unconfirmed.rs` has the rules.

use super::markers::with_marker;
use crate::handle::Handle;
use disk::OsDisk;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::chain_driver::alarm_request;
use member::corruption::UNKNOWN_MEMBER;
use member::history::unconfirmed;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use store::roster::Member;

/// How often the peers that may have an older history are asked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many of the URLs that a refused peer names are asked.
const CALLER_URLS_MAX: usize = 4;
/// How often the marker is updated.
const RECORD_MINUTES: u64 = 10;

/// Runs while this member's history is unconfirmed. Start it after the first start is complete.
pub async fn confirm_history(handle: Handle, disk: OsDisk) {
    if let Some(minutes) = with_marker(&disk, unconfirmed::minutes).await.flatten() {
        until_settled(&handle, &disk, minutes).await;
        with_marker(&disk, unconfirmed::confirm).await;
    }
    handle.set_confirmed();
}

/// Returns when the marker is to be removed. `earlier` are the minutes of the earlier runs.
async fn until_settled(handle: &Handle, disk: &OsDisk, earlier: u64) {
    let started = Instant::now();
    let mut recorded = earlier;
    let mut changes = handle.roster_changes();

    while !handle.is_stopping() {
        let minutes = earlier + started.elapsed().as_secs() / 60;
        if unconfirmed::is_settled(handle.view().roster(), handle.view().alarms(), minutes) {
            return;
        }

        if minutes >= recorded + RECORD_MINUTES {
            with_marker(disk, move |disk| unconfirmed::record(disk, minutes)).await;
            recorded = minutes;
        }

        let suspects = suspects(handle);
        let mut answers: FuturesUnordered<_> = suspects.iter().map(|url| older_peer(handle, url)).collect();
        while let Some(answer) = answers.next().await {
            if let Some(url) = answer
                && (is_confirmed_elsewhere(handle).await || stop(handle, url).await)
            {
                return;
            }
        }

        let pause = if suspects.is_empty() { Duration::from_secs(60 * RECORD_MINUTES) } else { POLL_INTERVAL };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = handle.peers().until_other_history_calls(), if suspects.is_empty() => {}
            Ok(()) = changes.changed() => {}
        }
    }

    // A return would confirm the history only because the member stops.
    std::future::pending().await
}

/// The URLs of the members that have not run in this history, and of the peers that were refused.
fn suspects(handle: &Handle) -> BTreeSet<String> {
    let view = handle.view();
    let me = handle.settings().member_id;

    let awaited = view.roster().members().filter(|member| member.id != me && !member.has_run());
    let refused =
        handle.other_histories().into_iter().flat_map(|other| other.peer_urls.into_iter().take(CALLER_URLS_MAX));
    awaited.flat_map(|member| member.peer_urls.clone()).chain(refused).collect()
}

/// The member list at `url`, if the peer there answers with the id of this cluster.
async fn fetch(handle: &Handle, url: &str) -> Option<peer::Cluster> {
    let fetched = peer::fetch_cluster(handle.peers().dialer(), url, handle.peers().dial_timeout()).await;
    fetched.ok().filter(|peer| peer.id == handle.settings().cluster_id)
}

/// Returns `url` if the peer there proves an older history.
async fn older_peer<'a>(handle: &Handle, url: &'a str) -> Option<&'a str> {
    let listed = fetch(handle, url).await?.members;
    if !is_superseding(handle, &listed) {
        return None;
    }

    // The peer may only be ahead of this member, so the check is repeated with a current roster.
    handle.linearizable().await.ok()?;
    if is_superseding(handle, &listed) { Some(url) } else { None }
}

/// Whether the member list of a peer shows an older history, judged by this member's present roster.
fn is_superseding(handle: &Handle, listed: &[Member]) -> bool {
    unconfirmed::is_superseding(handle.view().roster(), handle.settings().member_id, listed)
}

/// Whether one of the connected members confirms this history.
async fn is_confirmed_elsewhere(handle: &Handle) -> bool {
    let view = handle.view();
    let connected = view.roster().members().filter(|member| handle.peers().active_since(member.id).is_some());
    let peers = join_all(connected.flat_map(|member| &member.peer_urls).map(|url| fetch(handle, url))).await;
    peers.into_iter().filter_map(|peer| peer?.summary).any(|summary| summary.confirms(&handle.peers().summary()))
}

/// Raises the alarm, because of the peer at `url`. Returns whether that has succeeded.
async fn stop(handle: &Handle, url: &str) -> bool {
    tracing::error!(
        "remote-peer-url" = url,
        advice = "delete no data: run `etcdctl doctor`, and see docs/guides/repair.md, \"Two histories\"",
        "this cluster began empty, but a peer has older data of it; raising the alarm CORRUPT to stop serving"
    );

    let raised = handle.propose(*alarm_request(UNKNOWN_MEMBER)).await;
    raised.inspect_err(|error| tracing::warn!(%error, "failed to raise the CORRUPT alarm; will retry")).is_ok()
}

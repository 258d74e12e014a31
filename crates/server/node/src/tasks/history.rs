//! Stops a history that has replaced an older one, or confirms it. `member/src/history/unconfirmed.rs` has the rules.

use crate::handle::Handle;
use disk::OsDisk;
use futures_util::future::join_all;
use member::chain_driver::alarm_request;
use member::corruption::UNKNOWN_MEMBER;
use member::history::unconfirmed;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use store::roster::Member;

/// How often the peers that may have an older history are asked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the marker is updated.
const RECORD_MINUTES: u64 = 10;

/// Runs while this member's history is unconfirmed. Start it after the first start is complete.
pub async fn confirm_history(handle: Handle, disk: OsDisk) {
    let Some(Some(earlier)) = with_marker(&disk, unconfirmed::minutes).await else { return };
    handle.set_unconfirmed(true);
    let (started, mut recorded, mut changes) = (Instant::now(), earlier, handle.roster_changes());
    while !handle.is_stopping() {
        let minutes = earlier + started.elapsed().as_secs() / 60;
        if unconfirmed::is_settled(handle.view().roster(), handle.view().alarms(), minutes) {
            with_marker(&disk, unconfirmed::confirm).await;
            return handle.set_unconfirmed(false);
        }
        if minutes >= recorded + RECORD_MINUTES {
            with_marker(&disk, move |disk| unconfirmed::record(disk, minutes)).await;
            recorded = minutes;
        }
        let suspects = suspects(&handle);
        let pause = if suspects.is_empty() { Duration::from_secs(60 * RECORD_MINUTES) } else { POLL_INTERVAL };
        if join_all(suspects.iter().map(|url| stop_if_superseding(&handle, url))).await.contains(&true) {
            continue;
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = handle.peers().until_other_history_calls(), if suspects.is_empty() => {}
            Ok(()) = changes.changed() => {}
        }
    }
}

/// The URLs of the members that have not run in this history, and of the peers that were refused.
fn suspects(handle: &Handle) -> BTreeSet<String> {
    let (view, me) = (handle.view(), handle.settings().member_id);
    let awaited = view.roster().members().filter(|member| member.id != me && !member.has_run());
    let refused = handle.other_histories().into_iter().flat_map(|other| other.peer_urls.into_iter().take(1));
    awaited.flat_map(|member| member.peer_urls.clone()).chain(refused).collect()
}

/// Raises the alarm if the peer at `url` proves an older history. Returns whether it has.
async fn stop_if_superseding(handle: &Handle, url: &str) -> bool {
    let Ok(peer) = peer::fetch_cluster(handle.peers().dialer(), url, PEER_TIMEOUT).await else { return false };
    let is_superseding =
        |listed: &[Member]| unconfirmed::is_superseding(handle.view().roster(), handle.settings().member_id, listed);
    // The peer may only be ahead of this member.
    let is_proven = peer.id == handle.settings().cluster_id
        && is_superseding(&peer.members)
        && handle.linearizable().await.is_ok()
        && is_superseding(&peer.members);
    if !is_proven {
        return false;
    }
    tracing::error!(
        "remote-peer-url" = url,
        advice = "delete no data: run `etcdctl doctor`, and see docs/guides/repair.md, \"Two histories\"",
        "this cluster began empty, but a peer has older data of it; raising the alarm CORRUPT to stop serving"
    );
    let raised = handle.propose(*alarm_request(UNKNOWN_MEMBER)).await;
    raised.inspect_err(|error| tracing::warn!(%error, "failed to raise the CORRUPT alarm; will retry")).is_ok()
}

/// A failure is only logged, because the next start repeats the step.
async fn with_marker<T: Send + 'static>(
    disk: &OsDisk,
    step: impl FnOnce(&OsDisk) -> Result<T, member::Fault> + Send + 'static,
) -> Option<T> {
    let disk = disk.clone();
    let done = tokio::task::spawn_blocking(move || step(&disk)).await.ok()?;
    done.inspect_err(|error| tracing::warn!(%error, "cannot update the marker of an unconfirmed history")).ok()
}

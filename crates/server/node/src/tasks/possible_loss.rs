//! Withdraws the report of a possible loss once all voters have shown that there was none.
//!
//! A member that has stopped waiting for the voters that are down cannot know what they have. But a voter with a lost
//! write either has another history, or moves the write to a file of dropped entries before it applies anything newer.

use super::markers::with_marker;
use crate::handle::Handle;
use disk::OsDisk;
use member::boot::tail::{self, Unchecked};
use member::ids::{Index, MemberId};
use prost::Message;
use proto::quoratepb::{KeptCopies, Observation, PeerRequest};
use raft::Doubt;
use std::time::Duration;

/// The pause before the voters are asked again.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the report is withdrawn, or a voter turns out to have had later entries.
pub async fn check_possible_loss(handle: Handle, disk: OsDisk) {
    let Some(unchecked) = await_record(&handle, &disk).await else { return };

    // A voter that has applied this entry has replaced all entries that the cluster lacks.
    while handle.linearizable().await.is_err() {
        if handle.is_stopping() {
            return;
        }
        tokio::time::sleep(INTERVAL).await;
    }
    let current = handle.view().applied();

    for &voter in &unchecked.voters {
        let Some(kept) = await_copies(&handle, voter, current).await else { return };
        if Index(kept.last_dropped) > unchecked.committed {
            tracing::warn!(
                "remote-peer-id" = voter.hex(),
                advice = "read them: docs/guides/repair.md, \"The end of a log is lost\"",
                "a voter has dropped entries that may be lost writes"
            );
            return;
        }
    }

    let repairs = handle.settings().repairs.clone();
    let withdraw = move |disk: &dyn disk::Disk| {
        repairs.withdraw_loss(disk, unchecked.time)?;
        tail::all_checked(disk)
    };
    if with_marker(&disk, withdraw).await.is_some() {
        tracing::info!("all voters were checked, and no acknowledged write was lost");
    }
}

/// The record of an earlier run or, if this run stops waiting, its own.
async fn await_record(handle: &Handle, disk: &OsDisk) -> Option<Unchecked> {
    let mut changes = handle.status_changes();
    let doubt = changes.wait_for(|status| status.doubt != Doubt::Waiting).await.ok()?.doubt;

    if doubt != Doubt::Settled {
        // The thread that writes the record may be slower than this task.
        while !handle.is_stopping() && with_marker(disk, tail::is_in_doubt).await? {
            tokio::time::sleep(INTERVAL).await;
        }
    }
    with_marker(disk, |disk| Ok(tail::unchecked(disk))).await?
}

/// The copies of a voter that has applied `index`. Returns `None` if it never can tell: it was removed, or this member
/// stops.
async fn await_copies(handle: &Handle, voter: MemberId, index: Index) -> Option<KeptCopies> {
    while !handle.is_stopping() && handle.view().roster().get(voter).is_some() {
        if let Some(kept) = copies(handle, voter).await.filter(|kept| Index(kept.applied) >= index) {
            return Some(kept);
        }
        tokio::time::sleep(INTERVAL).await;
    }
    None
}

/// Asks a voter of this history. etcd and older builds do not tell.
async fn copies(handle: &Handle, voter: MemberId) -> Option<KeptCopies> {
    handle.peers().active_since(voter)?;

    let request = PeerRequest::default();
    let asked = tokio::time::timeout(2 * handle.peers().dial_timeout(), handle.peers().inspect(voter, &request));
    let observation = Observation::decode(asked.await.ok()?.ok()??).ok()?;

    let is_apart = observation.other_histories.iter().any(|other| other.id == handle.settings().member_id.0);
    if observation.id == voter.0 && !is_apart { observation.kept } else { None }
}

//! Completes the replacements that a leader has begun for `--auto-rejoin`.
//!
//! This needs no flag. The removal has already happened, and the cluster lacks a voter until the promotion.

use crate::handle::Handle;
use member::ids::MemberId;
use member::rejoin;
use std::collections::BTreeSet;
use std::time::Duration;

/// The pause before each attempt. The request that removes a member usually adds its successor within this time.
const PAUSE: Duration = Duration::from_millis(100);

/// Adds the successors of removed members and, as the leader, promotes them. Removes those that were cancelled.
pub async fn complete_replacements(handle: Handle) {
    let (mut changes, mut leaders) = (handle.roster_changes(), handle.status_changes());
    let mut known = successors(&handle);
    loop {
        let before = std::mem::replace(&mut known, successors(&handle));
        if !known.is_subset(&before) {
            handle.record_replacement().await;
        }
        let must_add = rejoin::addition(handle.view().roster(), handle.learners_max()).is_some();
        let learners: Vec<MemberId> = rejoin::promotions(handle.view().roster()).filter(|_| handle.leads()).collect();
        let cancelled = rejoin::withdrawal(handle.view().roster());
        if !must_add && learners.is_empty() && cancelled.is_none() {
            tokio::select! {
                Ok(()) = changes.changed() => continue,
                Ok(()) = leaders.changed() => continue,
                else => return,
            }
        }
        tokio::time::sleep(PAUSE).await;
        if must_add && let Err(error) = handle.add_successor().await {
            tracing::debug!(%error, "the successor of a lost member was not added");
        }
        if let Some(id) = cancelled {
            match handle.remove_member(id).await {
                Ok(_) => handle.audit_own_action("Cluster.MemberRemove", &[("member", &id.hex())]),
                Err(error) => tracing::debug!(%error, "the cancelled successor of a lost member was not removed"),
            }
        }
        for id in learners.into_iter().filter(|&id| handle.peers().active_since(id).is_some()) {
            match handle.promote_if_caught_up(id).await {
                Ok(true) => tracing::info!("promoted-member-id" = %id.hex(), "promoted the successor of a lost member"),
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "the successor of a lost member was not promoted"),
            }
        }
    }
}

fn successors(handle: &Handle) -> BTreeSet<MemberId> {
    handle.view().roster().members().map(|member| member.id).filter(|&id| rejoin::is_successor(id)).collect()
}

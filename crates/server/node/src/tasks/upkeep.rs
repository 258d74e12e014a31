//! Automates maintenance that etcd leaves to operators: disarming alarms and promoting learners.

use crate::handle::{Error, Handle, Unavailable, View};
use crate::settings::Settings;
use member::ids::{Index, MemberId};
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use std::time::Duration;
use store::{AlarmKind, Refusal};

/// The polling interval while an alarm is active or a learner exists.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Disarms this member's NOSPACE alarm when space is available again (`--auto-disarm-nospace`), unless an operator has
/// raised it. `committed` is the commit index at startup; an earlier alarm is attributed to the quota. The leader also
/// disarms the alarms of removed members.
pub async fn auto_disarm_nospace(handle: Handle, committed: Index) {
    let mut changes = handle.roster_changes();
    if changes.wait_for(|_| handle.view().applied() >= committed).await.is_err() {
        return;
    }
    let me = handle.settings().member_id;
    let is_raised = |view: &View| nospace_members(view).any(|member| member == me);
    if is_raised(&handle.view()) && handle.disarm_threshold().is_none() {
        // The size of the refused write is not stored.
        let Settings { max_request_bytes, quota_bytes, .. } = *handle.settings();
        handle.record_over_quota((max_request_bytes as u64).min(quota_bytes.unwrap_or(0) / 2));
    }
    loop {
        let view = handle.view();
        let threshold = handle.disarm_threshold().filter(|_| is_raised(&view));
        let removed: Vec<MemberId> =
            nospace_members(&view).filter(|member| view.roster().is_removed(*member)).collect();
        let in_use_bytes = view.size_in_use_bytes();
        drop(view);
        if threshold.is_none() && removed.is_empty() {
            if changes.changed().await.is_err() {
                return;
            }
            continue;
        }
        if threshold.is_some_and(|threshold| in_use_bytes < threshold) && !handle.is_full() {
            // Clear the threshold first, because a write may reach the quota again right after the alarm is disarmed.
            handle.set_disarm_threshold(None);
            let is_disarmed = disarm(&handle, me).await;
            if !is_disarmed {
                handle.set_disarm_threshold(threshold);
            }
        }
        if handle.leads() {
            for member in removed {
                disarm(&handle, member).await;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Disarms the NOSPACE alarms of the peers that are not connected. One that is still full raises its alarm again.
pub async fn disarm_absent_members(handle: &Handle) {
    let peers = handle.peers().members();
    let is_absent = |member: &MemberId| peers.contains(member) && handle.peers().active_since(*member).is_none();

    let absent: Vec<MemberId> = nospace_members(&handle.view()).filter(is_absent).collect();
    for member in absent {
        disarm(handle, member).await;
    }
}

/// The members with a NOSPACE alarm.
fn nospace_members(view: &View) -> impl Iterator<Item = MemberId> + '_ {
    view.alarms().iter().filter(|alarm| alarm.kind == AlarmKind::NO_SPACE).map(|alarm| alarm.member)
}

async fn disarm(handle: &Handle, member: MemberId) -> bool {
    let request = AlarmRequest { action: 2, member_id: member.0, alarm: AlarmKind::NO_SPACE.0 };
    let request = InternalRaftRequest { alarm: Some(request), ..InternalRaftRequest::default() };
    let disarmed = handle.propose(request).await;
    match &disarmed {
        Ok(_) => tracing::info!("member-id" = format!("{member:x}"), "disarmed the NOSPACE alarm"),
        Err(error) => {
            tracing::warn!("member-id" = format!("{member:x}"), %error, "cannot disarm the NOSPACE alarm yet")
        }
    }
    disarmed.is_ok()
}

/// As the leader, promotes learners that have caught up (`--auto-promote-learners`), but no replicas.
pub async fn promote_learners(handle: Handle) {
    let (mut changes, mut leaders) = (handle.roster_changes(), handle.status_changes());
    loop {
        let learners: Vec<MemberId> = handle
            .view()
            .roster()
            .members()
            .filter(|it| it.is_ordinary_learner() && !it.name.is_empty())
            .map(|it| it.id)
            .collect();
        if learners.is_empty() || !handle.leads() {
            let changed = tokio::select! {
                changed = changes.changed() => changed,
                changed = leaders.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
            continue;
        }
        for learner in learners {
            match handle.promote_if_ready(learner).await {
                Ok(true) => tracing::info!("promoted-member-id" = format!("{learner:x}"), "promoted a learner"),
                Ok(false)
                | Err(Error::Unavailable(Unavailable::NotLeader) | Error::Refused(Refusal::MemberNotFound)) => {}
                Err(error) => {
                    tracing::warn!("member-id" = format!("{learner:x}"), %error, "cannot promote a learner yet")
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

//! Compares the keys that the hash chain does not cover, and raises the alarm CORRUPT if they differ.
//!
//! Those are the keys of an import, a restore or a snapshot, which are compared after each start, and those of a member
//! of etcd, which has no chain. [`schedule`] says when that one is compared again.
//!
//! A member of etcd applies no writes while it hashes. Peers are therefore asked one at a time.

mod results;
mod schedule;

use super::changes::Changes;
use super::markers::with_marker;
use crate::handle::Handle;
use crate::handle::reference::{self, Reference, undecided};
use disk::OsDisk;
use member::boot::record_keys;
use member::chain_driver::alarm_request;
use member::corruption::{Quorum, UNKNOWN_MEMBER};
use member::ids::MemberId;
use proto::quoratepb::KeyComparison;
use results::{Next, Results};
use schedule::{Pace, Schedule};
use std::time::{Duration, Instant};
use store::{Alarm, AlarmKind};

/// How often the task looks whether a round is due. That depends on applied entries, which notify nobody.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the member stops. Members of Quorate that are added later compare their own keys.
pub async fn compare_keys(handle: Handle, disk: OsDisk) {
    let mut changes = Changes::of(&handle);
    while !handle.view().has_inherited_chain() && handle.peers().etcd_members().is_empty() {
        if !changes.next().await {
            return;
        }
    }

    let mut results = Results::new(handle.settings().member_id);
    results.reopen(others(&handle));
    let mut schedule = Schedule::new(&handle.view());
    let mut rounds = Pace::new();
    let mut recorded = None;

    while !handle.is_stopping() {
        results.retain(&others(&handle));
        let again = schedule.due(&handle, &results.differing(), rounds.took());
        if !again.is_empty() {
            results.reopen(again);
            rounds = Pace::new();
        }
        *handle.comparisons() = results.comparisons();

        if rounds.is_due() && can_compare(&handle, &results).await {
            let started = Instant::now();
            schedule.note_links(&handle, results.open());
            let round = round(&handle, results.open()).await;
            rounds.postpone(started.elapsed());

            let next = results.record(round, &Quorum::of(handle.view().roster()));
            *handle.comparisons() = results.comparisons();
            let is_settled = match next {
                Next::Nothing => true,
                Next::AskAll => false,
                Next::Alarm(corrupt) => raise(&handle, corrupt).await,
            };
            if !is_settled {
                results.reopen(others(&handle));
                rounds.hurry(results.unsettled_rounds());
            }
        }

        let verdict = results.verdict();
        if let Some(keys) = verdict
            && verdict != recorded
            && !handle.is_stopping()
        {
            with_marker(&disk, move |disk| record_keys(disk, keys)).await;
            recorded = verdict;
        }

        let is_done = results.open().is_empty() && results.differing().is_empty();
        if !is_done || !handle.peers().etcd_members().is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        } else if !changes.next().await {
            return;
        }
    }
}

fn others(handle: &Handle) -> Vec<MemberId> {
    let me = handle.settings().member_id;
    handle.view().roster().members().map(|member| member.id).filter(|id| *id != me).collect()
}

/// Whether a peer that is to be asked is connected, and this member has all committed entries.
async fn can_compare(handle: &Handle, results: &Results) -> bool {
    results.open().into_iter().any(|id| handle.peers().active_since(id).is_some())
        && handle.status().leader != MemberId::NONE
        && handle.linearizable().await.is_ok()
}

/// Asks those of these peers that are connected, all for the same revision, and the leader last.
async fn round(handle: &Handle, mut ids: Vec<MemberId>) -> Vec<(MemberId, KeyComparison)> {
    let own = Reference::of(handle.view()).await;
    let leader = handle.status().leader;
    ids.sort_by_key(|id| *id == leader);

    let mut round = Vec::new();
    for id in ids.into_iter().filter(|id| handle.peers().active_since(*id).is_some()) {
        let comparison = match &own {
            Ok(own) if own.is_outdated(&handle.view()) => undecided(reference::COMPACTED),
            Ok(own) => own.compare(handle, id).await,
            Err(error) => undecided(&format!("the local hash failed: {error}")),
        };
        round.push((id, comparison));
    }
    round
}

/// Returns whether the alarms are active.
async fn raise(handle: &Handle, corrupt: Vec<MemberId>) -> bool {
    for member in corrupt {
        // An alarm for all members adds nothing to one that names a member.
        let covers = |alarm: &Alarm| alarm.member == member || member == UNKNOWN_MEMBER;
        if handle.view().alarms().list(AlarmKind::CORRUPT).iter().any(covers) {
            continue;
        }

        tracing::error!(
            "member-id" = member.hex(),
            advice = "`etcdctl doctor` has the next step",
            "member data differs from the majority; member id 0 means the corrupt member is unknown"
        );
        if let Err(error) = handle.propose(*alarm_request(member)).await {
            tracing::warn!(%error, "failed to raise the CORRUPT alarm; will retry");
            return false;
        }
    }
    true
}

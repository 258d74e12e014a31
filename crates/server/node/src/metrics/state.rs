//! The metrics that mirror the member's current state.

use super::table::TABLE;
use crate::repairs::Kind;
use crate::settings::Settings;
use member::core::{Stall, Status, TransferReason};
use member::ids::MemberId;
use member::replica_lag::Lag;
use member::start::Wait;
use prometheus::{IntCounter, IntGaugeVec};
use store::View;
use store::keys::KeyRange;
use syntax::version;
use telemetry::metrics::{raise, saturating_i64};

/// Sets them for a scrape.
pub(crate) fn refresh(status: &Status, view: &View, settings: &Settings, other_histories: usize, wait: Option<Wait>) {
    let table = &*TABLE;
    let me = settings.member_id.hex();

    table.has_leader.set(i64::from(status.leader != MemberId::NONE));
    table.is_leader.set(i64::from(status.leader == status.id));
    table.is_learner.set(i64::from(status.is_learner));
    set(&table.leader_changes, status.leader_changes);
    // A counter that appears with its first increase is missed by `increase()`.
    TransferReason::ALL.into_iter().for_each(|reason| drop(table.transfers.with_label_values(&[reason.label()])));
    for stall in [Stall::Log, Stall::Store, Stall::Replication] {
        table.stalled.with_label_values(&[stall.label()]).set(i64::from(status.stall == Some(stall)));
    }
    set(&table.reads_failed, status.lost_rounds);
    table.proposals_applied.set(saturating_i64(status.applied.0));
    table.proposals_committed.set(saturating_i64(status.commit.0));
    table.quota.set(settings.quota_bytes.map_or(0, saturating_i64));
    table.memory_limit.set(fair::memory::Size::current().limit_bytes.map_or(0, saturating_i64));
    table.index_memory.set(saturating_i64(view.index_bytes() as u64));
    set_info(&table.server_id, &[&me]);
    set_info(&table.server_version, &[version::SERVER]);
    table.cluster_version.reset();
    if let Some(version) = view.roster().cluster_version() {
        set_info(&table.cluster_version, &[major_minor(version)]);
    }

    table.size.set(saturating_i64(view.size_bytes()));
    table.size_in_use.set(saturating_i64(view.size_in_use_bytes()));
    table.keys.set(saturating_i64(view.count(KeyRange::from_wire(&[0], &[0])) as u64));
    table.current_revision.set(view.revision());
    table.compact_revision.set(view.compacted());
    table.auth_revision.set(saturating_i64(view.auth().revision()));
    raise(&table.ranges, table.ranges_applied.get() + table.ranges_read.get());
    raise(&table.txns, table.txns_applied.get() + table.txns_read.get());
    table.other_histories.set(saturating_i64(other_histories as u64));
    table.last_repair.reset();
    let recorded = settings.repairs.list();
    for kind in Kind::ALL {
        let repairs = recorded.iter().filter(|repair| repair.kind == kind);
        table.repairs.with_label_values(&[kind.label()]).set(saturating_i64(repairs.clone().count() as u64));
        let (files, time) =
            repairs.rev().find(|repair| repair.has_damage).map_or(("", 0), |last| (&last.files, last.time));
        table.last_repair.with_label_values(&[kind.label(), files]).set(saturating_i64(time));
    }
    let kept = settings.kept.lock().bytes.clone();
    for kind in crate::kept::KINDS {
        table.kept_bytes.with_label_values(&[kind]).set(kept.get(kind).copied().map_or(0, saturating_i64));
    }
    table.alarms.reset();
    for alarm in view.alarms().iter() {
        table.alarms.with_label_values(&[alarm.member.hex(), alarm.kind.to_string()]).set(1);
    }

    table.awaited_voters.reset();
    if let Some(Wait::Voters { names, data_dir, .. }) = wait {
        names.iter().for_each(|name| table.awaited_voters.with_label_values(&[name, &data_dir]).set(1));
    }
}

/// Sets the lag of each replica, by its name.
pub(crate) fn refresh_replicas(lags: impl Iterator<Item = (String, Lag)>) {
    let table = &*TABLE;
    table.replica_lag_revisions.reset();
    table.replica_lag_seconds.reset();

    for (name, lag) in lags {
        if let Some(revisions) = lag.revisions {
            table.replica_lag_revisions.with_label_values(&[&name]).set(saturating_i64(revisions));
        }
        table.replica_lag_seconds.with_label_values(&[&name]).set(saturating_i64(lag.time.as_secs()));
    }
}

/// The last scrape may have been for another member of this process.
fn set(counter: &IntCounter, count: u64) {
    counter.reset();
    counter.inc_by(count);
}

/// Sets a single row to 1. Its labels carry the information.
fn set_info(gauges: &IntGaugeVec, labels: &[&str]) {
    gauges.reset();
    gauges.with_label_values(labels).set(1);
}

/// `3.7.0` → `3.7`.
fn major_minor(version: &str) -> &str {
    version.rsplit_once('.').map_or(version, |(major_minor, _)| major_minor)
}

#[cfg(test)]
mod tests {
    use super::major_minor;

    #[test]
    fn the_version_label_has_major_and_minor() {
        assert_eq!(major_minor("3.7.0"), "3.7");
        assert_eq!(major_minor("odd"), "odd");
    }
}

//! Serves a scrape. This is the only part of the metrics that queries the member.

use super::table::Table;
use super::{raise, saturating_i64};
use crate::handle::Handle;
use crate::rpc;
use crate::version;
use prometheus::IntGaugeVec;

pub(super) fn refresh(handle: &Handle, table: &Table) {
    let status = handle.status();
    let view = handle.view();
    let settings = handle.settings();
    let me = hex(settings.member_id);

    table.has_leader.set(i64::from(status.leader != 0));
    table.is_leader.set(i64::from(status.leader == status.id));
    table.is_learner.set(i64::from(status.is_learner));
    raise(&table.leader_changes, status.leader_changes);
    raise(&table.reads_failed, status.lost_rounds);
    table.proposals_applied.set(saturating_i64(status.applied));
    table.proposals_committed.set(saturating_i64(status.commit));
    table.quota.set(settings.quota_bytes.map_or(0, saturating_i64));
    set_info(&table.server_id, &[&me]);
    set_info(&table.server_version, &[version::SERVER]);
    if let Some(version) = view.roster().cluster_version() {
        set_info(&table.cluster_version, &[major_minor(version)]);
    }

    table.size.set(saturating_i64(view.size_bytes()));
    table.size_in_use.set(saturating_i64(view.size_in_use_bytes()));
    table.current_revision.set(view.revision());
    table.compact_revision.set(view.compacted());
    raise(&table.ranges, table.ranges_applied.get() + table.ranges_read.get());
    raise(&table.txns, table.txns_applied.get() + table.txns_read.get());
    table.alarms.reset();
    for alarm in view.alarms().iter() {
        let kind = rpc::alarm_name(alarm.kind.0);
        table.alarms.with_label_values(&[hex(alarm.member), kind]).set(1);
    }

    table.network.refresh(handle);
}

/// Sets a single row to 1. Its labels carry the information.
fn set_info(gauges: &IntGaugeVec, labels: &[&str]) {
    gauges.reset();
    gauges.with_label_values(labels).set(1);
}

/// Formats a member id as a label value.
pub(super) fn hex(id: u64) -> String {
    format!("{id:x}")
}

/// `3.7.0` → `3.7`.
fn major_minor(version: &str) -> &str {
    version.rsplit_once('.').map_or(version, |(major_minor, _)| major_minor)
}

#[cfg(test)]
mod tests {
    use super::major_minor;

    #[test]
    fn the_label_has_two_numbers() {
        assert_eq!(major_minor("3.7.0"), "3.7");
        assert_eq!(major_minor("odd"), "odd");
    }
}

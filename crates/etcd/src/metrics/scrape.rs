//! Serves a scrape. This is the only part of the metrics that queries the member.

use super::calls::CALLS;
use super::network::{NETWORK, Network, hex};
use super::registry::{REGISTRY, raise, saturating_i64};
use super::table::{TABLE, Table};
use super::{process, register_all};
use crate::handle::Handle;
use crate::rpc;
use crate::secure::expiry;
use crate::version;
use prometheus::{Encoder, IntCounterVec, IntGaugeVec, TextEncoder};
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering};

/// The content type of [`render`].
pub const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders all metrics as text, with the current state of the member.
pub fn render(handle: &Handle) -> Vec<u8> {
    register_all();
    TABLE.scrapes_in_flight.inc();
    {
        // Concurrent scrapes would add the same increase twice.
        let _guard = TABLE.scrape_lock.lock().unwrap_or_else(PoisonError::into_inner);
        refresh(handle, &TABLE);
    }
    let mut families = REGISTRY.families();
    families.extend(CALLS.handling());
    families.extend(process::families());
    families.extend(expiry::families());
    families.sort_by(|a, b| a.name().cmp(b.name()));
    let mut text = Vec::new();
    // Writing into memory does not fail, and the table's names are valid.
    TextEncoder::new().encode(&families, &mut text).expect("metrics are printable");
    TABLE.scrapes_in_flight.dec();
    TABLE.scrapes.inc();
    text
}

/// Sets the metrics that mirror the member's current state.
fn refresh(handle: &Handle, table: &Table) {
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
    table.auth_revision.set(saturating_i64(view.auth().revision()));
    raise(&table.ranges, table.ranges_applied.get() + table.ranges_read.get());
    raise(&table.txns, table.txns_applied.get() + table.txns_read.get());
    table.alarms.reset();
    for alarm in view.alarms().iter() {
        let kind = rpc::alarm_name(alarm.kind.0);
        table.alarms.with_label_values(&[hex(alarm.member), kind]).set(1);
    }

    refresh_network(handle, &NETWORK);
}

/// Copies the current membership and the counters of the peer connections.
fn refresh_network(handle: &Handle, network: &Network) {
    let local = hex(handle.settings().member_id);
    network.known.reset();
    network.active.reset();
    for member in handle.view().roster().members() {
        network.known.with_label_values(&[&local, &hex(member.id)]).set(1);
    }
    handle.peers().for_each_counters(|id, counters| {
        let remote = hex(id);
        let pair = [&local, &remote];
        network.active.with_label_values(&pair).set(i64::from(handle.peers().active_since(id).is_some()));
        // Export the zeros too: Prometheus sees no increase in the first sample of a series.
        let export = |family: &IntCounterVec, labels: &[&String], count: &AtomicU64| {
            raise(&family.with_label_values(labels), count.load(Ordering::Relaxed));
        };
        export(&network.disconnected, &pair, &counters.disconnects);
        export(&network.sent_bytes, &[&remote], &counters.sent_bytes);
        export(&network.received_bytes, &[&remote], &counters.received_bytes);
        export(&network.sent_failures, &[&remote], &counters.sent_failures);
        export(&network.received_failures, &[&remote], &counters.received_failures);
    });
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

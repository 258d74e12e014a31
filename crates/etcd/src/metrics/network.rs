//! Metrics of peer connections and snapshot transfers.

use super::histogram::{Histograms, Unit};
use super::registry::{REGISTRY, Registry};
use prometheus::{IntCounterVec, IntGaugeVec};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

pub(super) static NETWORK: LazyLock<Network> = LazyLock::new(|| Network::new(&REGISTRY));

pub(super) struct Network {
    pub(super) known: IntGaugeVec,
    pub(super) active: IntGaugeVec,
    pub(super) disconnected: IntCounterVec,
    pub(super) sent_bytes: IntCounterVec,
    pub(super) received_bytes: IntCounterVec,
    pub(super) sent_failures: IntCounterVec,
    pub(super) received_failures: IntCounterVec,
    round_trips: Histograms,
    sending: Snapshots,
    receiving: Snapshots,
}

/// Metrics of snapshot transfers in one direction, labelled by peer.
struct Snapshots {
    in_flight: IntGaugeVec,
    done: IntCounterVec,
    failed: IntCounterVec,
    seconds: Histograms,
}

impl Network {
    fn new(registry: &Registry) -> Network {
        let pair = ["Local", "Remote"];
        Network {
            known: registry.gauges("etcd_network_known_peers", "The current number of known peers.", &pair),
            active: registry.gauges(
                "etcd_network_active_peers",
                "The current number of active peer connections.",
                &pair,
            ),
            disconnected: registry.counters(
                "etcd_network_disconnected_peers_total",
                "The total number of disconnected peers.",
                &pair,
            ),
            sent_bytes: registry.counters(
                "etcd_network_peer_sent_bytes_total",
                "The total number of bytes sent to peers.",
                &["To"],
            ),
            received_bytes: registry.counters(
                "etcd_network_peer_received_bytes_total",
                "The total number of bytes received from peers.",
                &["From"],
            ),
            sent_failures: registry.counters(
                "etcd_network_peer_sent_failures_total",
                "The total number of send failures from peers.",
                &["To"],
            ),
            received_failures: registry.counters(
                "etcd_network_peer_received_failures_total",
                "The total number of receive failures from peers.",
                &["From"],
            ),
            round_trips: registry.histograms(
                "etcd_network_peer_round_trip_time_seconds",
                "Round-Trip-Time histogram between peers",
                &["To"],
                Unit::Seconds,
                0.0001,
                16,
            ),
            sending: Snapshots {
                in_flight: registry.gauges(
                    "etcd_network_snapshot_send_inflights_total",
                    "Total number of inflight snapshot sends",
                    &["To"],
                ),
                done: registry.counters(
                    "etcd_network_snapshot_send_success",
                    "Total number of successful snapshot sends",
                    &["To"],
                ),
                failed: registry.counters(
                    "etcd_network_snapshot_send_failures",
                    "Total number of snapshot send failures",
                    &["To"],
                ),
                seconds: registry.histograms(
                    "etcd_network_snapshot_send_total_duration_seconds",
                    "Total latency distributions of v3 snapshot sends",
                    &["To"],
                    Unit::Seconds,
                    0.1,
                    10,
                ),
            },
            receiving: Snapshots {
                in_flight: registry.gauges(
                    "etcd_network_snapshot_receive_inflights_total",
                    "Total number of inflight snapshot receives",
                    &["From"],
                ),
                done: registry.counters(
                    "etcd_network_snapshot_receive_success",
                    "Total number of successful snapshot receives",
                    &["From"],
                ),
                failed: registry.counters(
                    "etcd_network_snapshot_receive_failures",
                    "Total number of snapshot receive failures",
                    &["From"],
                ),
                seconds: registry.histograms(
                    "etcd_network_snapshot_receive_total_duration_seconds",
                    "Total latency distributions of v3 snapshot receives",
                    &["From"],
                    Unit::Seconds,
                    0.1,
                    10,
                ),
            },
        }
    }
}

/// Records the round-trip time of a probe.
pub fn round_trip(to: u64, took: Duration) {
    NETWORK.round_trips.with(&[&hex(to)]).observe(took);
}

/// A snapshot transfer in flight. Dropping it without `end` records a failure.
pub struct Transfer {
    snapshots: &'static Snapshots,
    remote: String,
    started: Instant,
    is_done: bool,
}

impl Transfer {
    /// Starts a transfer to `remote`.
    pub fn to(remote: u64) -> Transfer {
        Transfer::begin(&NETWORK.sending, remote)
    }

    /// Starts a transfer from `remote`.
    pub fn from(remote: u64) -> Transfer {
        Transfer::begin(&NETWORK.receiving, remote)
    }

    fn begin(snapshots: &'static Snapshots, remote: u64) -> Transfer {
        let remote = hex(remote);
        snapshots.in_flight.with_label_values(&[&remote]).inc();
        // Export the zeros too: Prometheus sees no increase in the first sample of a series.
        let _both = [&snapshots.done, &snapshots.failed].map(|counters| counters.with_label_values(&[&remote]));
        Transfer { snapshots, remote, started: Instant::now(), is_done: false }
    }

    /// Records a successful transfer.
    pub fn end(mut self) {
        self.is_done = true;
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let Transfer { snapshots, remote, started, is_done } = self;
        snapshots.in_flight.with_label_values(&[&*remote]).dec();
        if *is_done {
            snapshots.done.with_label_values(&[&*remote]).inc();
            snapshots.seconds.with(&[remote]).observe(started.elapsed());
        } else {
            snapshots.failed.with_label_values(&[&*remote]).inc();
        }
    }
}

/// Formats a member id as a label value.
pub(super) fn hex(id: u64) -> String {
    format!("{id:x}")
}

//! Metrics of peer connections and snapshot transfers.

use crate::remote::Counters;
use member::ids::MemberId;
use prometheus::{IntCounterVec, IntGaugeVec};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use telemetry::metrics::{Histogram, Histograms, REGISTRY, Registry, Unit, raise};

static NETWORK: LazyLock<Network> = LazyLock::new(|| Network::new(&REGISTRY));

struct Network {
    known: IntGaugeVec,
    active: IntGaugeVec,
    disconnected: IntCounterVec,
    sent_bytes: IntCounterVec,
    received_bytes: IntCounterVec,
    sent_failures: IntCounterVec,
    received_failures: IntCounterVec,
    round_trips: Histograms,
    sending: Snapshots,
    receiving: Snapshots,
    receive_fsync: Arc<Histogram>,
    receive: Arc<Histogram>,
    send: Arc<Histogram>,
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
            receive_fsync: registry.seconds(
                "etcd_snap_db_fsync_duration_seconds",
                "The latency distributions of fsyncing .snap.db file",
                0.001,
                14,
            ),
            receive: registry.seconds(
                "etcd_snap_db_save_total_duration_seconds",
                "The total latency distributions of v3 snapshot save",
                0.1,
                10,
            ),
            send: registry.seconds(
                "etcd_disk_backend_snapshot_duration_seconds",
                "The latency distribution of backend snapshots.",
                0.01,
                17,
            ),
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

/// Sets the members of the cluster, and forgets which of them are connected.
pub(crate) fn set_members(local: MemberId, members: impl Iterator<Item = MemberId>) {
    NETWORK.known.reset();
    NETWORK.active.reset();
    for member in members {
        NETWORK.known.with_label_values(&[local.hex(), member.hex()]).set(1);
    }
}

/// Copies the counters of the link to one peer.
pub(crate) fn set_link(local: MemberId, remote: MemberId, is_active: bool, counters: &Counters) {
    let (local, remote) = (local.hex(), remote.hex());
    let pair = [&local, &remote];
    NETWORK.active.with_label_values(&pair).set(i64::from(is_active));
    // Export the zeros too: Prometheus sees no increase in the first sample of a series.
    let export = |family: &IntCounterVec, labels: &[&String], count: &AtomicU64| {
        raise(&family.with_label_values(labels), count.load(Ordering::Relaxed));
    };
    export(&NETWORK.disconnected, &pair, &counters.disconnects);
    export(&NETWORK.sent_bytes, &[&remote], &counters.sent_bytes);
    export(&NETWORK.received_bytes, &[&remote], &counters.received_bytes);
    export(&NETWORK.sent_failures, &[&remote], &counters.sent_failures);
    export(&NETWORK.received_failures, &[&remote], &counters.received_failures);
}

/// Records the round-trip time of a probe.
pub(crate) fn round_trip(to: MemberId, took: Duration) {
    NETWORK.round_trips.with(&[&to.hex()]).observe(took);
}

/// A snapshot transfer in flight. Dropping it without `end` records a failure.
pub(crate) struct Transfer {
    snapshots: &'static Snapshots,
    remote: String,
    started: Instant,
    is_done: bool,
}

impl Transfer {
    /// Starts a transfer to `remote`.
    pub fn to(remote: MemberId) -> Transfer {
        Transfer::begin(&NETWORK.sending, remote)
    }

    /// Starts a transfer from `remote`.
    pub fn from(remote: MemberId) -> Transfer {
        Transfer::begin(&NETWORK.receiving, remote)
    }

    fn begin(snapshots: &'static Snapshots, remote: MemberId) -> Transfer {
        let remote = remote.hex();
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

/// Records that a snapshot from a peer was stored. Its sync started at `written`.
pub(crate) fn received(since: Instant, written: Instant) {
    NETWORK.receive_fsync.observe(written.elapsed());
    NETWORK.receive.observe(since.elapsed());
}

/// Records that a snapshot was written for a peer.
pub(crate) fn sent(since: Instant) {
    NETWORK.send.observe(since.elapsed());
}

//! Metrics with etcd's names, in Prometheus' text format.
//!
//! Components keep their own counts and pass copies of their `Stats`. The edge uses atomics. Formatting and queries of
//! the member's state happen only when `/metrics` is scraped. etcd metrics that have no meaning here are omitted,
//! unless alerting rules and dashboards expect a zero.
//!
//! One process is one member, so the metrics are global. This module must never influence what it measures.

pub mod calls;
pub mod disk;
mod heartbeats;
mod histogram;
pub mod network;
mod process;
mod registry;
mod requests;
mod scrape;
mod table;
mod watches;

use crate::config::Config;
use calls::CALLS;
use member::core::Rejection;
use member::ids::ReadId;
use registry::{raise, saturating_i64};
use requests::REQUESTS;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use store::LeaseChange;
use table::TABLE;

pub use heartbeats::{sending, ticked};
pub use requests::{Pending, Read, ReadTimer, read};
pub use scrape::{TEXT, render};
pub use watches::{hub, watch_events_sent, watch_response_sent};

/// Registers all metrics, so that unused ones are exported and the first call does not pay for it.
pub fn register_all() {
    LazyLock::force(&TABLE);
    LazyLock::force(&CALLS);
    LazyLock::force(&REQUESTS);
    LazyLock::force(&disk::DISK);
    LazyLock::force(&heartbeats::HEARTBEATS);
    LazyLock::force(&network::NETWORK);
    LazyLock::force(&watches::WATCHES);
}

/// Applies the configuration at startup. `--metrics=extensive` enables the latency histograms of calls.
pub fn configure(config: &Config) {
    register_all();
    if config.metrics_extensive {
        CALLS.enable_latency();
    }
    requests::set_slow_threshold(config.warning_apply_duration);
    for (name, stage, is_on) in &config.feature_gates {
        TABLE.features.with_label_values(&[name, stage]).set(i64::from(*is_on));
    }
}

/// Records a batch that the store has applied.
pub fn applied(took: Duration, entries: &[store::Entry], applied: &store::Applied, stats: &store::Stats) {
    REQUESTS.applied(took, entries, &applied.refused);
    raise(&TABLE.puts, stats.puts);
    TABLE.put_bytes.set(saturating_i64(stats.put_bytes));
    raise(&TABLE.deletes, stats.deletes);
    raise(&TABLE.txns_applied, stats.txns);
    raise(&TABLE.ranges_applied, stats.ranges);
    TABLE.keys.set(saturating_i64(stats.live_keys));
    for change in &applied.leases {
        match change {
            LeaseChange::Granted { ttl_seconds, .. } => {
                TABLE.leases_granted.inc();
                TABLE.lease_ttls.observe_value(u64::try_from(*ttl_seconds).unwrap_or(0));
            }
            LeaseChange::Revoked { .. } => TABLE.leases_revoked.inc(),
            LeaseChange::Checkpointed { .. } => {}
        }
    }
}

/// Records Keeper's current statistics.
pub fn keeper(stats: member::keeper::Stats) {
    raise(&TABLE.leases_expired, stats.expired);
    raise(&TABLE.leases_renewed, stats.renewed);
}

/// Records internal proposals that timed out.
pub fn proposals_failed(count: usize) {
    REQUESTS.failed(count as u64);
}

/// Records a range read from a View.
pub fn range_read(took: Duration, success: bool) {
    TABLE.ranges_read.inc();
    let histogram = if success { &TABLE.range_success } else { &TABLE.range_failure };
    histogram.observe(took);
}

/// Records a read-only txn. `ranges` is its number of compares and ranges.
pub fn txn_read(ranges: usize) {
    TABLE.txns_read.inc();
    TABLE.ranges_read.inc_by(ranges as u64);
}

/// Records the duration of a hash, up to a revision or of the whole store.
pub fn hashed(since: Instant, to_revision: bool) {
    let histogram = if to_revision { &TABLE.hash_revision } else { &TABLE.hash };
    histogram.observe(since.elapsed());
}

/// Records a batch of failed reads. It counts once, because, as in etcd, one read index serves all waiting reads.
pub fn reads_failed(reads: &[(ReadId, Rejection)]) {
    if !reads.is_empty() {
        TABLE.reads_slow.inc();
    }
}

/// Records the result of a learner promotion on the leader.
pub fn promoted(error: Option<String>) {
    match error {
        None => TABLE.promoted.inc(),
        Some(reason) => TABLE.not_promoted.with_label_values(&[reason]).inc(),
    }
}

/// Records the result of `/health`.
pub fn health(success: bool) {
    if success { TABLE.health_success.inc() } else { TABLE.health_failures.inc() }
}

/// Records the result of a check of `/livez` or `/readyz`.
pub fn health_check(kind: &str, name: &str, success: bool) {
    TABLE.check.with_label_values(&[kind, name]).set(i64::from(success));
    let status = if success { "success" } else { "error" };
    TABLE.checks.with_label_values(&[kind, name, status]).inc();
}

/// Records a call with the API version that the client reports.
pub fn client_request(stream: bool, version: &str) {
    if version == "unknown" {
        return if stream { TABLE.client_requests_stream.inc() } else { TABLE.client_requests_unary.inc() };
    }
    let version = if TABLE.has_api_version_label(version) { version } else { "other" };
    let kind = if stream { "stream" } else { "unary" };
    TABLE.client_requests.with_label_values(&[kind, version]).inc();
}

/// Increments a gauge until it is dropped.
pub struct InFlight(&'static prometheus::IntGauge);

impl InFlight {
    /// Counts the installation of a snapshot from a peer.
    pub fn applying_snapshot() -> InFlight {
        InFlight::begin(&TABLE.snapshot_applying)
    }

    /// Counts an open read, which pins a View until the client has received the whole response.
    pub fn reading() -> InFlight {
        InFlight::begin(&TABLE.open_reads)
    }

    fn begin(gauge: &'static prometheus::IntGauge) -> InFlight {
        gauge.inc();
        InFlight(gauge)
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}

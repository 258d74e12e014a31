//! The metrics of clients' requests, and the page `/metrics`.

use node::Handle;
use parking_lot::{Mutex, RwLock};
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Instant;
use telemetry::metrics::{Histogram, REGISTRY};

/// The maximum number of distinct `client-api-version` labels. Clients control the value.
const API_VERSIONS_MAX: usize = 32;

static TABLE: LazyLock<Table> = LazyLock::new(Table::new);

struct Table {
    client_requests: IntCounterVec,
    client_requests_unary: IntCounter,
    client_requests_stream: IntCounter,
    api_versions: RwLock<BTreeSet<String>>,

    archiver_failing: IntGauge,
    client_certificates: IntGaugeVec,
    features: IntGaugeVec,
    health_success: IntCounter,
    health_failures: IntCounter,
    check: IntGaugeVec,
    checks: IntCounterVec,
    hash: Arc<Histogram>,
    hash_revision: Arc<Histogram>,

    scrapes: IntCounter,
    scrapes_in_flight: IntGauge,
    /// Held during a scrape. It raises counters to the components' totals, and empties gauges before it sets them.
    scrape_lock: Mutex<()>,
}

impl Table {
    fn new() -> Table {
        let registry = &*REGISTRY;
        let client_requests = registry.counters(
            "etcd_server_client_requests_total",
            "The total number of client requests per client version.",
            &["type", "client_api_version"],
        );
        let scrapes = registry.counters(
            "promhttp_metric_handler_requests_total",
            "Total number of scrapes by HTTP status code.",
            &["code"],
        );
        // Go's handler exports three codes. Only 200 occurs here.
        let [scrapes, ..] = ["200", "500", "503"].map(|code| scrapes.with_label_values(&[code]));
        Table {
            client_requests_unary: client_requests.with_label_values(&["unary", "unknown"]),
            client_requests_stream: client_requests.with_label_values(&["stream", "unknown"]),
            client_requests,
            api_versions: RwLock::default(),
            archiver_failing: registry.gauge(
                "quorate_archiver_failing",
                "1 if the archiver of this member, or one that reports to it, has a lasting failure.",
            ),
            client_certificates: registry.gauges(
                "quorate_tls_client_certificate_not_after_seconds",
                "When the first of the certificates that a user connects with expires, in seconds since unix epoch.",
                &["user"],
            ),
            features: registry.gauges(
                "etcd_server_feature_enabled",
                "Whether or not a feature is enabled. 1 is enabled, 0 is not.",
                &["name", "stage"],
            ),
            health_success: registry
                .counter("etcd_server_health_success", "The total number of successful health checks"),
            health_failures: registry
                .counter("etcd_server_health_failures", "The total number of failed health checks"),
            check: registry.gauges(
                "etcd_server_healthcheck",
                "The result of each kind of healthcheck.",
                &["type", "name"],
            ),
            checks: registry.counters(
                "etcd_server_healthchecks_total",
                "The total number of each kind of healthcheck.",
                &["type", "name", "status"],
            ),
            hash: registry.seconds(
                "etcd_mvcc_hash_duration_seconds",
                "The latency distribution of storage hash operation.",
                0.01,
                15,
            ),
            hash_revision: registry.seconds(
                "etcd_mvcc_hash_rev_duration_seconds",
                "The latency distribution of storage hash by revision operation.",
                0.01,
                15,
            ),
            scrapes,
            scrape_lock: Mutex::default(),
            scrapes_in_flight: registry
                .gauge("promhttp_metric_handler_requests_in_flight", "Current number of scrapes being served."),
        }
    }

    /// Whether this version gets its own label. Only the first [`API_VERSIONS_MAX`] versions do.
    fn has_api_version_label(&self, version: &str) -> bool {
        if self.api_versions.read().contains(version) {
            return true;
        }
        let mut versions = self.api_versions.write();
        versions.len() < API_VERSIONS_MAX && (versions.insert(version.to_owned()) || versions.contains(version))
    }
}

/// Registers the metrics at startup. `is_extensive` enables the latency histograms of calls. Each feature gate has a
/// name, a stage and a value.
pub fn configure_metrics(is_extensive: bool, feature_gates: &[(&str, &str, bool)]) {
    telemetry::calls::register();
    if is_extensive {
        telemetry::calls::register_latency();
    }
    for (name, stage, is_on) in feature_gates {
        TABLE.features.with_label_values(&[name, stage]).set(i64::from(*is_on));
    }
}

/// Renders all metrics as text, with the current state of the member.
pub(crate) fn render(handle: &Handle) -> Vec<u8> {
    let _guard = TABLE.scrape_lock.lock();
    handle.refresh_metrics();
    let archiver = crate::backups::archiver(handle);
    TABLE.archiver_failing.set(i64::from(!archiver.failure.is_empty() || !archiver.reported_failure.is_empty()));
    TABLE.client_certificates.reset();
    // They are sorted by their end, so the earliest of a user is set last.
    for client in crate::identities::clients(handle, &[]).iter().rev() {
        TABLE.client_certificates.with_label_values(&[&client.user]).set(client.not_after);
    }
    telemetry::metrics::render(telemetry::calls::latencies())
}

/// Like [`render`], and counts a request for `/metrics`.
pub(crate) fn scrape(handle: &Handle) -> Vec<u8> {
    TABLE.scrapes_in_flight.inc();
    let text = render(handle);
    TABLE.scrapes_in_flight.dec();
    TABLE.scrapes.inc();
    text
}

/// Records the duration of a hash of the whole store.
pub(crate) fn hashed(since: Instant) {
    TABLE.hash.observe(since.elapsed());
}

/// Records the duration of a hash up to a revision.
pub(crate) fn hashed_to_revision(since: Instant) {
    TABLE.hash_revision.observe(since.elapsed());
}

/// Records the result of `/health`.
pub(crate) fn health(success: bool) {
    if success { TABLE.health_success.inc() } else { TABLE.health_failures.inc() }
}

/// Records the result of a check of `/livez` or `/readyz`.
pub(crate) fn health_check(kind: &str, name: &str, success: bool) {
    TABLE.check.with_label_values(&[kind, name]).set(i64::from(success));
    let status = if success { "success" } else { "error" };
    TABLE.checks.with_label_values(&[kind, name, status]).inc();
}

/// Whether a call has one request and one response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallKind {
    Unary,
    Stream,
}

/// Records a call with the API version that the client reports.
pub(crate) fn client_request(kind: CallKind, version: &str) {
    let stream = kind == CallKind::Stream;
    if version == "unknown" {
        return if stream { TABLE.client_requests_stream.inc() } else { TABLE.client_requests_unary.inc() };
    }
    let version = if TABLE.has_api_version_label(version) { version } else { "other" };
    let kind = if stream { "stream" } else { "unary" };
    TABLE.client_requests.with_label_values(&[kind, version]).inc();
}

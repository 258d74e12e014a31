//! The metrics of an archiver.

use std::time::{Duration, Instant};

use prometheus::core::Collector;
use prometheus::{Gauge, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder};

use super::health::Source;
use crate::Time;

pub struct Metrics {
    registry: Registry,
    started: Instant,
    age: Gauge,
    restorable_time: Gauge,
    failures: IntCounterVec,
    pub failing: IntGaugeVec,
    pub restorable_revision: IntGauge,
    pub snapshot_time: Gauge,
    pub snapshots: IntCounter,
    pub timelines: IntCounter,
    pub uploads: IntCounter,
    pub uploaded_bytes: IntCounter,
    pub pending_bytes: IntGauge,
    pub pending_snapshot_bytes: IntGauge,
}

impl Metrics {
    pub fn new() -> Metrics {
        fn register<M: Collector + Clone + 'static>(registry: &Registry, metric: prometheus::Result<M>) -> M {
            let metric = metric.expect("the name is valid");
            registry.register(Box::new(metric.clone())).expect("the name is unique");
            metric
        }
        let registry = Registry::new();
        let opts = |name: &str, help: &str| Opts::new(format!("quorate_archive_{name}"), help);
        let seconds = |name, help| register(&registry, Gauge::with_opts(opts(name, help)));
        let gauge = |name, help| register(&registry, IntGauge::with_opts(opts(name, help)));
        let counter = |name, help| register(&registry, IntCounter::with_opts(opts(name, help)));
        let failures = opts("failures_total", "The number of failed attempts, by what has failed.");
        let failures = register(&registry, IntCounterVec::new(failures, &["source"]));
        let failing = opts("failing", "1 for what has kept failing for more than 10 seconds.");
        let failing = register(&registry, IntGaugeVec::new(failing, &["source"]));
        for source in Source::ALL {
            failing.with_label_values(&[source.label()]);
            failures.with_label_values(&[source.label()]);
        }
        Metrics {
            started: Instant::now(),
            age: seconds("age_seconds", "The time since the restorable timestamp, or since the start if that is 0."),
            restorable_time: seconds(
                "restorable_timestamp_seconds",
                "All writes of keys before this time can be restored. It is 0 while no snapshot is stored.",
            ),
            failures,
            failing,
            restorable_revision: gauge("restorable_revision", "The newest revision that can be restored."),
            snapshot_time: seconds("snapshot_timestamp_seconds", "The time of the newest stored snapshot."),
            snapshots: counter("snapshots_total", "The number of stored snapshots."),
            timelines: counter("timelines_total", "The number of timelines that were begun."),
            uploads: counter("uploads_total", "The number of stored objects."),
            uploaded_bytes: counter("uploaded_bytes_total", "The size of the stored objects."),
            pending_bytes: gauge("pending_bytes", "The size of the changes that wait for their upload."),
            pending_snapshot_bytes: gauge("pending_snapshot_bytes", "The size of a snapshot that is being uploaded."),
            registry,
        }
    }

    pub fn failed(&self, source: Source) {
        self.failures.with_label_values(&[source.label()]).inc();
    }

    pub fn restorable(&self, revision: i64, time: Time) {
        self.restorable_revision.set(revision);
        self.restorable_time.set(time.0 as f64 / 1000.0);
    }

    /// The time since the last moment that can be restored, if there is one.
    pub fn age(&self, now: Time) -> Option<Duration> {
        let time = Time((self.restorable_time.get() * 1000.0).round() as i64);
        (time.0 > 0).then(|| now.since(time))
    }

    /// In Prometheus' text format.
    pub fn text(&self, now: Time) -> String {
        self.age.set(self.age(now).unwrap_or_else(|| self.started.elapsed()).as_secs_f64());
        TextEncoder::new().encode_to_string(&self.registry.gather()).expect("the metrics are valid")
    }
}

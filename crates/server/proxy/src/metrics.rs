//! The metrics of the gRPC proxy, with etcd's names and types.

use prometheus::{IntCounter, IntGauge};
use std::sync::LazyLock;
use telemetry::metrics::REGISTRY;

pub(crate) struct Metrics {
    pub watchers_coalescing: IntGauge,
    pub events_coalescing: IntCounter,
    pub cache_keys: IntGauge,
    pub cache_hits: IntGauge,
    pub cache_misses: IntGauge,
}

pub(crate) static METRICS: LazyLock<Metrics> = LazyLock::new(|| Metrics {
    watchers_coalescing: REGISTRY
        .gauge("etcd_grpc_proxy_watchers_coalescing_total", "Total number of current watchers coalescing"),
    events_coalescing: REGISTRY.counter("etcd_grpc_proxy_events_coalescing_total", "Total number of events coalescing"),
    cache_keys: REGISTRY.gauge("etcd_grpc_proxy_cache_keys_total", "Total number of keys/ranges cached"),
    cache_hits: REGISTRY.gauge("etcd_grpc_proxy_cache_hits_total", "Total number of cache hits"),
    cache_misses: REGISTRY.gauge("etcd_grpc_proxy_cache_misses_total", "Total number of cache misses"),
});

/// Makes all metrics appear before their first change.
pub(crate) fn register() {
    LazyLock::force(&METRICS);
    telemetry::calls::register();
}

//! Creates and registers metrics in one step, so that every metric is exported.

use super::histogram::{Histogram, Histograms, Unit};
use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, exponential_buckets};
use std::sync::{Arc, LazyLock};

/// The metrics of this process.
pub static REGISTRY: LazyLock<Registry> = LazyLock::new(Registry::default);

/// All registered metrics.
#[derive(Default)]
pub struct Registry {
    registry: prometheus::Registry,
    histograms: Mutex<Vec<Histograms>>,
}

impl Registry {
    fn register<C: Collector + Clone + 'static>(&self, metric: prometheus::Result<C>) -> C {
        let collector = metric.expect("the table's names and labels are valid");
        self.registry.register(Box::new(collector.clone())).expect("the table's names are distinct");
        collector
    }

    /// A counter without labels.
    pub fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.register(IntCounter::new(name, help))
    }

    /// A gauge without labels.
    pub fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.register(IntGauge::new(name, help))
    }

    /// A counter with labels.
    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.register(IntCounterVec::new(Opts::new(name, help), labels))
    }

    /// A gauge with labels.
    pub fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
        self.register(IntGaugeVec::new(Opts::new(name, help), labels))
    }

    /// A histogram of durations in seconds, with `count` buckets whose upper bounds are `first`·2^k.
    pub fn seconds(&self, name: &'static str, help: &'static str, first: f64, count: usize) -> Arc<Histogram> {
        self.histogram(name, help, Unit::Seconds, first, count)
    }

    /// Like [`Registry::seconds`], in any unit.
    pub fn histogram(
        &self,
        name: &'static str,
        help: &'static str,
        unit: Unit,
        first: f64,
        count: usize,
    ) -> Arc<Histogram> {
        self.histograms(name, help, &[], unit, first, count).with(&[])
    }

    /// A histogram with labels, which must be sorted. A row is exported after its first observation.
    pub fn histograms(
        &self,
        name: &'static str,
        help: &'static str,
        labels: &'static [&'static str],
        unit: Unit,
        first: f64,
        count: usize,
    ) -> Histograms {
        let bounds = exponential_buckets(first, 2.0, count).expect("the bucket parameters are valid");
        let metric = Histograms::new(name, help, labels, unit, bounds);
        self.histograms.lock().push(metric.clone());
        metric
    }

    /// The current values of all metrics.
    pub fn families(&self) -> Vec<MetricFamily> {
        let mut families = self.registry.gather();
        let histograms = self.histograms.lock();
        families.extend(histograms.iter().map(Histograms::family_in_use));
        families.retain(|family| !family.get_metric().is_empty());
        families
    }
}

/// Raises a counter to a component's total. Calls for the same counter must not be concurrent.
pub fn raise(counter: &IntCounter, count: u64) {
    let more = count.saturating_sub(counter.get());
    if more > 0 {
        counter.inc_by(more);
    }
}

/// Converts a count to the value of a gauge.
pub fn saturating_i64(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

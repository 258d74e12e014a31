//! Cheap histograms: recording any number of equal values takes two atomic additions.
//!
//! The output has the same format as that of the crate `prometheus`, whose histograms add one value at a time with a
//! compare-and-swap.

use parking_lot::RwLock;
use prometheus::proto::{Bucket, Histogram as ExportedHistogram, LabelPair, Metric, MetricFamily, MetricType};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The unit of a histogram's bounds and sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Durations in seconds.
    Seconds,
    /// Durations in milliseconds.
    Milliseconds,
    /// Integers that are not durations.
    Plain,
}

impl Unit {
    /// Raw values per unit. Durations are stored in nanoseconds.
    fn size(self) -> f64 {
        match self {
            Unit::Seconds => 1e9,
            Unit::Milliseconds => 1e6,
            Unit::Plain => 1.0,
        }
    }
}

/// Upper bounds, ascending.
struct Bounds {
    unit: Unit,
    exported: Vec<f64>,
    /// The same bounds as raw values.
    raw: Vec<u64>,
}

/// One row: how many values lie within each bound, and their sum.
pub struct Histogram {
    bounds: Arc<Bounds>,
    /// One count per bound, plus the overflow bucket.
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    fn new(bounds: Arc<Bounds>) -> Histogram {
        let counts = (0..=bounds.raw.len()).map(|_| AtomicU64::new(0)).collect();
        Histogram { bounds, counts, sum: AtomicU64::new(0) }
    }

    /// Records a duration.
    pub fn observe(&self, took: Duration) {
        self.observe_times(took, 1);
    }

    /// Records `times` observations of the same duration.
    pub fn observe_times(&self, took: Duration, times: u64) {
        self.add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX), times);
    }

    /// Records a value that is not a duration.
    pub fn observe_value(&self, value: u64) {
        self.add(value, 1);
    }

    fn add(&self, value: u64, times: u64) {
        let raw = &self.bounds.raw;
        let row = raw.iter().position(|bound| value <= *bound).unwrap_or(raw.len());
        self.counts[row].fetch_add(times, Ordering::Relaxed);
        self.sum.fetch_add(value.saturating_mul(times), Ordering::Relaxed);
    }

    fn metric(&self, labels: Vec<LabelPair>) -> Metric {
        let mut count = 0;
        let mut buckets = Vec::with_capacity(self.bounds.exported.len());
        for (bound, within) in self.bounds.exported.iter().zip(&self.counts) {
            count += within.load(Ordering::Relaxed);
            let mut bucket = Bucket::default();
            bucket.set_upper_bound(*bound);
            bucket.set_cumulative_count(count);
            buckets.push(bucket);
        }
        count += self.counts[self.bounds.exported.len()].load(Ordering::Relaxed);
        let mut exported = ExportedHistogram::default();
        exported.set_bucket(buckets);
        exported.set_sample_count(count);
        exported.set_sample_sum(self.sum.load(Ordering::Relaxed) as f64 / self.bounds.unit.size());
        let mut metric = Metric::from_label(labels);
        metric.set_histogram(exported);
        metric
    }

    fn is_unused(&self) -> bool {
        self.counts.iter().all(|count| count.load(Ordering::Relaxed) == 0)
    }
}

/// A histogram with labels: a row for each set of their values.
#[derive(Clone)]
pub struct Histograms(Arc<Family>);

struct Family {
    name: &'static str,
    help: &'static str,
    /// Sorted alphabetically, as in the output.
    labels: &'static [&'static str],
    bounds: Arc<Bounds>,
    rows: RwLock<BTreeMap<Vec<String>, Arc<Histogram>>>,
}

impl Histograms {
    /// An unregistered histogram with these upper bounds.
    pub fn new(
        name: &'static str,
        help: &'static str,
        labels: &'static [&'static str],
        unit: Unit,
        exported: Vec<f64>,
    ) -> Histograms {
        assert!(labels.is_sorted(), "labels must be sorted");
        assert!(exported.is_sorted(), "bounds must be sorted");
        let raw = exported.iter().map(|bound| (bound * unit.size()).round() as u64).collect();
        let bounds = Arc::new(Bounds { unit, exported, raw });
        Histograms(Arc::new(Family { name, help, labels, bounds, rows: RwLock::default() }))
    }

    /// The row with these label values. This takes a lock, so hot paths should cache the result.
    pub fn with(&self, values: &[&str]) -> Arc<Histogram> {
        assert_eq!(values.len(), self.0.labels.len(), "each label has a value");
        let key: Vec<String> = values.iter().map(|&value| value.to_owned()).collect();
        let mut rows = self.0.rows.write();
        rows.entry(key).or_insert_with(|| Arc::new(Histogram::new(self.0.bounds.clone()))).clone()
    }

    /// Exports all rows.
    pub fn family(&self) -> MetricFamily {
        self.family_of(|_| true)
    }

    /// Exports the rows that have observations. A histogram without labels is always exported.
    pub(super) fn family_in_use(&self) -> MetricFamily {
        self.family_of(|row| self.0.labels.is_empty() || !row.is_unused())
    }

    fn family_of(&self, include: impl Fn(&Histogram) -> bool) -> MetricFamily {
        let rows = self.0.rows.read();
        let pair = |(name, value): (&&str, &String)| {
            let mut pair = LabelPair::default();
            pair.set_name((*name).to_owned());
            pair.set_value(value.clone());
            pair
        };
        let labels = |values: &Vec<String>| self.0.labels.iter().zip(values).map(pair).collect();
        let rows =
            rows.iter().filter(|(_, row)| include(row)).map(|(values, row)| row.metric(labels(values))).collect();
        let mut family = MetricFamily::default();
        family.set_name(self.0.name.to_owned());
        family.set_help(self.0.help.to_owned());
        family.set_field_type(MetricType::HISTOGRAM);
        family.set_metric(rows);
        family
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::{Encoder, TextEncoder};

    fn text(family: MetricFamily) -> String {
        let mut text = Vec::new();
        TextEncoder::new().encode(&[family], &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn output_matches_the_prometheus_crate() {
        let ours = Histograms::new("took", "How long.", &["kind"], Unit::Seconds, vec![0.001, 0.002]);
        let options = prometheus::HistogramOpts::new("took", "How long.").buckets(vec![0.001, 0.002]);
        let theirs = prometheus::HistogramVec::new(options, &["kind"]).unwrap();
        for (micros, times) in [(1_000, 3), (1_001, 1), (2_500, 2)] {
            ours.with(&["a"]).observe_times(Duration::from_micros(micros), times);
            for _ in 0..times {
                theirs.with_label_values(&["a"]).observe(micros as f64 / 1e6);
            }
        }
        let theirs = prometheus::core::Collector::collect(&theirs).remove(0);
        assert_eq!(text(ours.family()), text(theirs));
        ours.with(&["b"]);
        assert!(text(ours.family()).contains("took_count{kind=\"b\"} 0"), "an unused row");
        assert!(!text(ours.family_in_use()).contains("kind=\"b\""));
    }

    #[test]
    fn units() {
        let millis = Histograms::new("ms", "h", &[], Unit::Milliseconds, vec![0.5, 1.0]);
        millis.with(&[]).observe(Duration::from_micros(700));
        assert!(text(millis.family()).contains("ms_bucket{le=\"0.5\"} 0\nms_bucket{le=\"1\"} 1\n"));
        assert!(text(millis.family()).contains("ms_sum 0.7\n"));
        let plain = Histograms::new("ttl", "h", &[], Unit::Plain, vec![1.0, 2.0]);
        plain.with(&[]).observe_value(2);
        assert!(text(plain.family()).contains("ttl_bucket{le=\"1\"} 0\nttl_bucket{le=\"2\"} 1\n"));
    }
}

//! The types of metrics, their registry, and Prometheus' text format.
//!
//! Each crate declares the metrics of its own work, with etcd's names, types, labels and buckets. etcd's metrics that
//! have no meaning here are omitted, unless alerting rules and dashboards expect a zero.

mod histogram;
mod process;
mod registry;

pub use histogram::{Histogram, Histograms, Unit};
pub use registry::{REGISTRY, Registry, raise, saturating_i64};

use prometheus::proto::MetricFamily;
use prometheus::{Encoder, TextEncoder};

/// The content type of [`render`].
pub const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Formats the registered metrics, those of the process, and `unregistered`.
pub fn render(unregistered: Option<MetricFamily>) -> Vec<u8> {
    let mut families = REGISTRY.families();
    families.extend(unregistered);
    families.extend(process::families());
    families.sort_by(|a, b| a.name().cmp(b.name()));
    let mut text = Vec::new();
    // Writing into memory does not fail, and the registered names are valid.
    TextEncoder::new().encode(&families, &mut text).expect("metrics are printable");
    text
}

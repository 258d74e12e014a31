//! Counts the delayed requests of each address. Metrics are served without authentication, so they name no user.

use crate::flow::describe;
use foldhash::HashMap;
use prometheus::{IntCounter, IntCounterVec};
use std::net::IpAddr;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use telemetry::metrics::REGISTRY;

/// The limit on the series of one resource. Further addresses are counted as [`OTHER`].
const ADDRESSES_MAX: usize = 32;
const OTHER: &str = "other";
/// After this time without a delay, a series may be replaced by that of another address.
const KEPT_FOR: Duration = Duration::from_secs(10 * 60);

static DELAYED: LazyLock<IntCounterVec> = LazyLock::new(|| {
    REGISTRY.counters(
        "quorate_delayed_requests_total",
        "How often a request has waited for its share of a resource or was refused it, by the client's address.",
        &["client", "resource"],
    )
});

/// The series of one resource.
pub(crate) struct Delays {
    resource: &'static str,
    series: HashMap<Option<IpAddr>, (IntCounter, Instant)>,
    other: IntCounter,
}

impl Delays {
    pub fn new(resource: &'static str) -> Delays {
        Delays { resource, series: HashMap::default(), other: DELAYED.with_label_values(&[OTHER, resource]) }
    }

    pub fn count(&mut self, address: Option<IpAddr>, now: Instant) {
        if self.series.len() == ADDRESSES_MAX && !self.series.contains_key(&address) {
            let Some((old, _)) = self.series.extract_if(|_, (_, last)| now - *last > KEPT_FOR).next() else {
                return self.other.inc();
            };
            // Another member in this process may have removed it.
            let _ = DELAYED.remove_label_values(&[&describe(old), self.resource]);
        }
        let new = || (DELAYED.with_label_values(&[&describe(address), self.resource]), now);
        let (counter, last) = self.series.entry(address).or_insert_with(new);
        counter.inc();
        *last = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_bounded_and_an_idle_one_is_replaced() {
        let (mut delays, now) = (Delays::new("series"), Instant::now());
        let address = |host| Some(IpAddr::from([192, 0, 2, host]));
        (0..40).for_each(|host| delays.count(address(host), now));
        delays.count(address(99), now + 2 * KEPT_FOR);
        assert_eq!((delays.series.len(), delays.other.get()), (ADDRESSES_MAX, 8));
        assert_eq!(DELAYED.with_label_values(&["192.0.2.99", "series"]).get(), 1);
    }
}

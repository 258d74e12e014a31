//! The resources that a load uses, divided among the servers, the load generator and other processes.

use crate::cluster::Cluster;
use crate::figure::Measurement;
use crate::load::Outcome;
use crate::machine;
use crate::threads::{Reading, Threads};

/// CPU time in seconds, and the bytes that the servers wrote.
pub struct Costs {
    pub servers: f64,
    pub load: f64,
    all: f64,
    pub written: f64,
    members: Vec<Reading>,
}

impl Costs {
    /// The totals so far.
    pub fn of(cluster: &Cluster) -> Self {
        Self {
            servers: cluster.process_seconds(),
            load: machine::process_seconds(std::process::id()).unwrap_or(0.0),
            all: machine::busy_seconds().unwrap_or(0.0),
            written: cluster.written_bytes() as f64,
            members: cluster.readings(),
        }
    }

    /// The growth since an earlier reading.
    pub fn since(&self, before: &Self) -> Self {
        Self {
            servers: self.servers - before.servers,
            load: self.load - before.load,
            all: self.all - before.all,
            written: self.written - before.written,
            members: self.members.iter().zip(&before.members).map(|(now, before)| now.since(before)).collect(),
        }
    }

    /// The CPU time of other processes.
    pub fn others(&self) -> f64 {
        (self.all - self.servers - self.load).max(0.0)
    }

    /// The servers' CPU time for each of these requests.
    pub fn threads(&self, leader: usize, requests: u64) -> Threads {
        Threads::new(&self.members, leader, requests)
    }
}

/// The figures of a load that took `took` seconds, including its warm-up.
pub fn measurement(outcome: Outcome, spent: &Costs, leader: usize, took: f64) -> Measurement {
    let microseconds = |part| outcome.latencies.quantile(part).as_secs_f64() * 1e6;
    let per_request = |seconds: f64| seconds * 1e6 / outcome.answered.max(1) as f64;
    Measurement {
        rate: outcome.rate(),
        p50_us: microseconds(0.5),
        p90_us: microseconds(0.9),
        p99_us: microseconds(0.99),
        p999_us: microseconds(0.999),
        max_us: microseconds(1.0),
        answered: outcome.answered,
        server_us_per_request: per_request(spent.servers),
        load_us_per_request: per_request(spent.load),
        other_cores: spent.others() / took,
        threads: spent.threads(leader, outcome.answered),
        failures: outcome.failures,
        ..Measurement::default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::histogram::Histogram;

    #[test]
    fn cpu_time_is_split_among_servers_load_and_other_processes() {
        let spent = Costs { servers: 1.0, load: 0.5, all: 2.5, written: 0.0, members: Vec::new() };
        let (latencies, failures) = (Histogram::new(), Default::default());
        let outcome = Outcome { seconds: 2.0, latencies, answered: 1_000_000, failures, longest: Duration::ZERO };
        let measurement = measurement(outcome, &spent, 0, 2.0);
        assert_eq!(measurement.server_us_per_request, 1.0);
        assert_eq!(measurement.load_us_per_request, 0.5);
        assert_eq!(measurement.other_cores, 0.5);
        assert_eq!(measurement.rate, 0.0);
    }
}

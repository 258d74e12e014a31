//! `bench paired`: compares two builds whose speed differs by only a few percent.
//!
//! In each turn, a cluster of each build runs at the same time, and every load goes first to one and then to the other.
//! Both measurements therefore see nearly the same machine, and their ratio varies less than either of them. The order
//! alternates between turns. Each turn starts new clusters, so that history does not accumulate.
//!
//! With `--audit-log` and the same program twice, the ratio is the cost of the audit log.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cluster::{Cluster, Shape};
use crate::compare::measure;
use crate::figure::{FIGURES, Figure, ROWS, To, Unit, quantile};
use crate::keyspace::Keyspace;
use crate::load::{Extent, Load};
use crate::report::{number, unit_symbol};
use crate::request::Kind;

/// The loads that are run. Each is compared by its first entry in [`FIGURES`].
const LOADS: [&str; 4] = ["put-one", "range", "put-100", "put-leader"];

/// The builds, in the order of all pairs in this file.
const BUILDS: [&str; 2] = ["before", "after"];

/// What to compare, and for how long.
pub struct Settings {
    /// The `etcd` programs before and after a change.
    pub programs: [PathBuf; 2],
    /// Whether the second cluster writes an audit log.
    pub has_audit_log: bool,
    pub turns: usize,
    /// How long each load is measured in each turn.
    pub measured: Duration,
    pub keyspace: Rc<Keyspace>,
    /// The parent of the clusters' directories.
    pub directory: PathBuf,
}

/// Runs all turns and prints the results.
///
/// # Errors
/// When a cluster does not start, its leader changes under load, or a request fails.
pub fn run(settings: &Settings) -> Result<()> {
    let mut results = LOADS.map(|_| Vec::new());
    for turn in 1..=settings.turns {
        let order = if turn % 2 == 1 { [0, 1] } else { [1, 0] };
        let clusters = [start(settings, order[0])?, start(settings, order[1])?];
        for (name, pairs) in LOADS.into_iter().zip(&mut results) {
            let mut pair = [0.0; 2];
            for (build, cluster) in order.into_iter().zip(&clusters) {
                pair[build] = run_load(settings, cluster, name)
                    .with_context(|| format!("turn {turn}, {}, {name}", BUILDS[build]))?;
            }
            println!("turn {turn:<3} {name:<12} {}", format_pair(pair, figure(name).unit));
            pairs.push(pair);
        }
        if settings.has_audit_log {
            let audited = &clusters[order[1]];
            let lost = audited.metric(audited.leader()?, &["quorate_audit_lines_lost_total"])?;
            ensure!(lost == Some(0.0), "turn {turn}: lost lines of the audit log: {lost:?}");
        }
    }
    println!("\nMedians. The ratio is the speed after divided by the speed before: below 1 is slower.");
    for (name, pairs) in LOADS.into_iter().zip(&results) {
        println!("{}", summary(figure(name), pairs));
    }
    Ok(())
}

/// Starts a cluster of one build and writes every key.
fn start(settings: &Settings, build: usize) -> Result<Cluster> {
    let directory = settings.directory.join(format!("bench-{}-{}", std::process::id(), BUILDS[build]));
    // The members share the file. Only the leader receives requests, so no other writes to it.
    let flag = format!("--audit-log={}", directory.join("audit.log").display());
    let flags = Vec::from_iter((settings.has_audit_log && build == 1).then_some(flag));
    let shape = Shape { members: 3, is_secured: false };
    let cluster = Cluster::start(&settings.programs[build], &shape, &directory, &flags)?;
    let fill = Load::fill(Kind::Put, settings.keyspace.len() as u64);
    let filled = measure(&cluster, &settings.keyspace, &fill, To::Leader).context("filling")?;
    ensure!(filled.failures.is_empty(), "filling failed: {:?}", filled.failures);
    Ok(cluster)
}

/// Runs one load and returns the value of its figure.
fn run_load(settings: &Settings, cluster: &Cluster, name: &str) -> Result<f64> {
    let row = ROWS.iter().find(|row| row.name == name).expect("the load exists");
    let load = Load {
        kind: row.kind,
        connections: row.connections,
        in_flight: row.in_flight,
        extent: Extent::after_warm_up(settings.measured),
    };
    let measurement = measure(cluster, &settings.keyspace, &load, row.to)?;
    ensure!(measurement.failures.is_empty(), "requests failed: {:?}", measurement.failures);
    Ok((figure(name).read)(&measurement))
}

fn figure(load: &str) -> &'static Figure {
    FIGURES.iter().find(|figure| figure.load == load).expect("every load has a figure")
}

/// One line with the median of each build, and the median and quartiles of the ratios within a turn.
fn summary(figure: &Figure, pairs: &[[f64; 2]]) -> String {
    let at = |values: &[f64], part| quantile(values, part).expect("there is at least one turn");
    let medians = [0, 1].map(|build| at(&pairs.iter().map(|pair| pair[build]).collect::<Vec<_>>(), 0.5));
    let is_rate = figure.unit == Unit::PerSecond;
    let ratios: Vec<f64> =
        pairs.iter().map(|[before, after]| if is_rate { after / before } else { before / after }).collect();
    let [low, median, high] = [0.25, 0.5, 0.75].map(|part| at(&ratios, part));
    format!(
        "{:<30} {}  ratio {median:.3} (quartiles {low:.3}..{high:.3})",
        figure.name,
        format_pair(medians, figure.unit)
    )
}

fn format_pair(pair: [f64; 2], unit: Unit) -> String {
    let [before, after] = pair.map(|value| format!("{:>8} {}", number(value, unit), unit_symbol(unit)));
    format!("before {before}  after {after}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_below_one_is_slower_for_rates_and_latencies() {
        let pairs = [[100.0, 50.0], [200.0, 160.0], [300.0, 300.0]];
        let [latency, rates @ ..] = LOADS.map(|load| summary(figure(load), &pairs));
        assert!(latency.ends_with("160.00 ms  ratio 1.250 (quartiles 1.125..1.625)"), "{latency}");
        for rate in rates {
            assert!(rate.ends_with("160 /s  ratio 0.800 (quartiles 0.650..0.900)"), "{rate}");
        }
    }
}

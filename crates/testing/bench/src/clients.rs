//! `bench clients`: compares two programs under the load of etcd's Go client, etcd's `benchmark` and `h2load`.
//!
//! Each load does a fixed amount of work on a new cluster of three members, so both programs hold the same data when
//! their peak memory is read. Only one cluster runs at a time, and the order of the programs alternates between rounds.

mod drivers;
mod rows;

pub use drivers::Drivers;
pub use rows::ROWS;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cluster::{Cluster, Placement, Shape};
use crate::figure::{Line, Measurement, Sample, Side};
use crate::origin::Origin;
use crate::{markdown, pages, plan, report};
use rows::{Driver, KUBERNETES, Row};

/// What to compare.
pub struct Settings {
    /// Quorate, and etcd or another build of Quorate.
    pub programs: [PathBuf; 2],
    pub drivers: Drivers,
    pub rounds: usize,
    /// The names of the loads to run. Empty means all.
    pub only: Vec<String>,
    /// The delay between members, in each direction.
    pub delay: Option<Duration>,
    /// The parent of the clusters' directories.
    pub directory: PathBuf,
    pub writes_pages: bool,
}

/// Runs all rounds and prints the results. Returns true if no load failed; only then are the pages written.
pub fn run(settings: &Settings) -> Result<bool> {
    let is_wanted = |row: &Row| settings.only.is_empty() || settings.only.iter().any(|name| name == row.name);
    let rows: Vec<Row> = ROWS.into_iter().filter(is_wanted).collect();
    if rows.iter().any(|row| matches!(row.driver, Driver::H2load(_))) {
        Command::new("h2load").arg("--version").output().context("h2load is missing; install nghttp2-client")?;
    }
    let program = |side: Side| settings.programs[side as usize].as_path();
    let origin = Origin::of(Side::BOTH.map(|side| (side, program(side))))?;
    let (mut samples, mut problems) = (Vec::new(), Vec::new());
    for round in 1..=settings.rounds {
        for row in &rows {
            for side in Side::in_round(round) {
                let label = format!("round {round}  {side:?}  {:<17}", row.name);
                match measure(settings, program(side), row) {
                    Ok(measurement) => {
                        let Measurement { rate, server_us_per_request, .. } = measurement;
                        println!("{label} {rate:>9.1}/s  servers {server_us_per_request:.1} us");
                        samples.push(Sample { round, side, load: row.name, measurement });
                    }
                    Err(error) => {
                        eprintln!("{label} {error:#}");
                        problems.push(label);
                    }
                }
            }
        }
    }
    let lines: Vec<[Line; 4]> = rows.iter().map(|row| row.lines(&samples)).collect();
    print!("\n{}\n{}\n{}", origin.lines(), report::table(lines.as_flattened()), rates(&lines));
    for label in &problems {
        println!("FAILED {label}");
    }
    if settings.writes_pages && problems.is_empty() {
        let parts = [rates(&lines), latencies_and_memory(&lines), pages::source(&origin, settings.rounds)];
        pages::write(pages::README, pages::CLIENTS, &rates(&lines[..KUBERNETES]))?;
        pages::write(pages::PERFORMANCE, pages::CLIENTS, &parts.join("\n"))?;
    }
    Ok(problems.is_empty())
}

fn measure(settings: &Settings, program: &Path, row: &Row) -> Result<Measurement> {
    let directory = settings.directory.join(format!("bench-{}-{}", std::process::id(), row.name));
    let shape = Shape { members: 3, is_secured: false };
    let placement = Placement { delay: settings.delay, ..Placement::default() };
    let cluster = Cluster::start_placed(program, &shape, &directory, &[plan::quota_flag(0)], &placement)?;
    let leader = cluster.leader()?;
    let measurement = settings.drivers.measure(row, &cluster);
    cluster.check_alive()?;
    ensure!(cluster.leader()? == leader, "the leader changed under the load");
    Ok(Measurement { resident_peak: cluster.peak_bytes(), ..measurement? })
}

fn rates(lines: &[[Line; 4]]) -> String {
    markdown::gains(lines.iter().map(|[rate, cpu, ..]| (rate, Some(cpu))))
}

fn latencies_and_memory(lines: &[[Line; 4]]) -> String {
    let rows = lines.iter().map(|[rate, _, p99, peak]| (rate.name, [p99, peak].map(markdown::medians).concat()));
    markdown::table(&["p99: Quorate", "etcd", "peak memory: Quorate", "etcd"], rows)
}

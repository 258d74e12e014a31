//! Measures latencies between distant members with slow, journalled disks.
//!
//! There both programs wait for round trips and flushes, so each row is also compared with its floor of those.

mod disk;
mod image;
mod rows;
mod writer;

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::apiserver::{self, ApiServer};
use crate::cluster::{Cluster, Placement, Shape};
use crate::delay::Relays;
use crate::figure::{Measurement, Side, To, quantile};
use crate::keyspace::Keyspace;
use crate::load::{Extent, Load, on_this_thread};
use crate::origin::Origin;
use crate::request::Kind;
use crate::{compare, markdown, pages, started};
use disk::Disk;
use rows::{ROWS, Row};

pub use disk::FileSystem;

const MEMBERS: usize = 3;
const KEYS: usize = 1_000;
const SMALL_VALUE_BYTES: usize = 256;
const LARGE_VALUE_BYTES: usize = 5 << 10;

/// How often the round trip, the flush and each request to the API server are timed.
const SAMPLES: usize = 30;

const P99: &str = "the p99 of that put (ms)";
const FLUSHES: &str = "flushes of a member's disk for that put";
const WRITTEN: &str = "written to that disk for it (kB)";
const KUBECTL: &str = "`kubectl get` of one object (ms)";
const ELECTION: &str = "update of a Kubernetes leader election (ms)";

/// The rows that the README has.
const README_ROWS: [&str; 6] = [
    rows::FOLLOWER_GET,
    rows::FOLLOWER_GET_BESIDE_WRITES,
    rows::FOLLOWER_RENEWAL,
    rows::LEADER_RENEWAL,
    rows::LEADER_PUT,
    rows::LARGE_PUT,
];

/// What to measure.
pub struct Settings {
    pub programs: Vec<(Side, PathBuf)>,
    /// kubectl lies beside it.
    pub api_server: PathBuf,
    pub round_trips: Vec<Duration>,
    pub flushes: Vec<Duration>,
    /// All rows run on the first. The others get only those that depend on the disk, at the last round trip.
    pub file_systems: Vec<FileSystem>,
    pub rounds: usize,
    /// The duration of each load.
    pub measured: Duration,
    pub directory: PathBuf,
    /// Whether the tables of the README and the manual are written.
    pub writes_pages: bool,
}

/// The conditions of one table.
#[derive(Clone, Copy)]
struct Conditions {
    round_trip: Duration,
    flush: Duration,
    file_system: FileSystem,
    has_all_rows: bool,
}

/// A figure of one round. Less is better.
struct Figure {
    side: Side,
    title: &'static str,
    value: f64,
    floor: Option<f64>,
}

/// Runs all rounds, and prints a table for each set of conditions.
pub fn run(settings: &Settings) -> Result<bool> {
    let origin = Origin::of(settings.programs.iter().map(|(side, program)| (*side, program.as_path())))?;
    for program in [&settings.api_server, &settings.api_server.with_file_name("kubectl")] {
        ensure!(program.is_file(), "{} is missing; `cargo x bench -- zones` installs it", program.display());
    }

    let mut results = Vec::new();
    for conditions in all_conditions(settings) {
        let mut figures = Vec::new();
        for side in (1..=settings.rounds).flat_map(Side::in_round) {
            let Some((_, program)) = settings.programs.iter().find(|(of, _)| *of == side) else { continue };
            eprintln!("measuring {}", program.display());
            let measured = measure(settings, conditions, side, program);
            figures.extend(measured.with_context(|| format!("measuring {}", program.display()))?);
        }

        println!("{}", section(conditions, &figures));
        results.push((conditions, figures));
    }

    let source = pages::source(&origin, settings.rounds);
    print!("{source}");
    if settings.writes_pages {
        write_pages(&results, &source)?;
    }
    Ok(true)
}

fn all_conditions(settings: &Settings) -> Vec<Conditions> {
    let mut all = Vec::new();
    for (position, &file_system) in settings.file_systems.iter().enumerate() {
        let has_all_rows = position == 0;
        let skipped = if has_all_rows { 0 } else { settings.round_trips.len() - 1 };
        for &round_trip in &settings.round_trips[skipped..] {
            all.extend(settings.flushes.iter().map(|&flush| Conditions {
                round_trip,
                flush,
                file_system,
                has_all_rows,
            }));
        }
    }
    all
}

/// The manual gets all tables, and the README a part of the first.
fn write_pages(results: &[(Conditions, Vec<Figure>)], source: &str) -> Result<()> {
    let sections: Vec<String> = results.iter().map(|(conditions, figures)| section(*conditions, figures)).collect();
    pages::write(pages::PERFORMANCE, pages::ZONES, &format!("{}\n{source}", sections.join("\n")))?;

    let (_, figures) = results.first().context("nothing was measured")?;
    let rows = README_ROWS.into_iter().map(|title| (title, cells(figures, title)[..3].to_vec()));
    pages::write(pages::README, pages::ZONES, &markdown::table(&["Quorate", "etcd", "gain"], rows))
}

fn section(Conditions { round_trip, flush, file_system, .. }: Conditions, figures: &[Figure]) -> String {
    let first_round = figures.iter().enumerate().take_while(|(at, it)| *at == 0 || it.title != figures[0].title);
    let rows = first_round.map(|(_, figure)| (figure.title, cells(figures, figure.title)));

    format!(
        "With a round trip of {} ms, and a flush of {} ms on {}:\n\n{}",
        round_trip.as_millis(),
        flush.as_millis(),
        file_system.name(),
        markdown::table(&["Quorate", "etcd", "gain", "floor"], rows)
    )
}

/// The figures of both programs, the gain and the floor.
fn cells(figures: &[Figure], title: &str) -> Vec<String> {
    let of_row = || figures.iter().filter(|figure| figure.title == title);
    let values = |side| of_row().filter(|figure| figure.side == side).map(|figure| figure.value).collect();
    let floors: Vec<f64> = of_row().filter_map(|figure| figure.floor).collect();

    let mut cells = markdown::less_is_better(Side::BOTH.map(values));
    cells.push(markdown::with_range(quantile(&floors, 0.5).as_slice(), ""));
    cells
}

/// One round with one program, on new disks.
fn measure(settings: &Settings, conditions: Conditions, side: Side, program: &Path) -> Result<Vec<Figure>> {
    let directory = std::path::absolute(settings.directory.join(format!("bench-{}-zones", std::process::id())))?;
    started::make_directory(&directory)?;
    let disk = |number| Disk::new(&directory.join(format!("disk{number}")), conditions.file_system, conditions.flush);
    let disks = (0..MEMBERS).map(disk).collect::<Result<Vec<_>>>()?;

    let delay = conditions.round_trip / 2;
    let round_trip_ms = median_ms(&Relays::new(delay)?.round_trips(SAMPLES)?);
    let flush_ms = median_ms(&disks[0].flush_times(SAMPLES)?);

    let data_directories = disks.iter().map(|disk| disk.root().join("data")).collect();
    let placement = Placement { delay: Some(delay), data_directories };
    let shape = Shape { members: MEMBERS, is_secured: false };
    let cluster = Cluster::start_placed(program, &shape, &directory.join("cluster"), &[], &placement)?;

    let mut round = Round { cluster, disks, side, round_trip_ms, flush_ms, figures: Vec::new() };
    if conditions.has_all_rows {
        round.fill()?;
    }
    for row in ROWS.iter().filter(|row| conditions.has_all_rows || rows::OF_DISKS.contains(&row.title)) {
        round.time(row, settings.measured).context(row.title)?;
    }
    if conditions.has_all_rows {
        round.time_api_server(&settings.api_server)?;
    }

    let figures = std::mem::take(&mut round.figures);
    drop(round);
    started::remove_directory(&directory);
    Ok(figures)
}

/// A running cluster, and what has been measured on it.
struct Round {
    /// It comes first, so that the members are gone when their disks are unmounted.
    cluster: Cluster,
    disks: Vec<Disk>,
    side: Side,
    /// As measured, with the overhead of the relays and the loop device.
    round_trip_ms: f64,
    flush_ms: f64,
    figures: Vec<Figure>,
}

impl Round {
    /// Writes the keys and grants the leases.
    fn fill(&self) -> Result<()> {
        let keyspace = Rc::new(Keyspace::new(KEYS, SMALL_VALUE_BYTES));
        for kind in [Kind::Put, Kind::Grant] {
            self.load(&keyspace, &Load::fill(kind, KEYS as u64), To::Leader)?;
        }
        Ok(())
    }

    fn time(&mut self, row: &Row, measured: Duration) -> Result<()> {
        let value_bytes = if row.has_large_values { LARGE_VALUE_BYTES } else { SMALL_VALUE_BYTES };
        let keyspace = Rc::new(Keyspace::new(KEYS, value_bytes));
        let extent = Extent::after_warm_up(measured);
        let load = Load { kind: row.kind, connections: row.clients, in_flight: 1, extent };

        let before = self.counters()?;
        let measurement = if row.is_beside_writes {
            let leader = self.cluster.endpoint(self.cluster.leader()?);
            writer::beside(&leader.address, &keyspace, || self.load(&keyspace, &load, row.to))?
        } else {
            self.load(&keyspace, &load, row.to)?
        };
        let after = self.counters()?;

        let flush_ms = if row.kind == Kind::Put { self.flush_ms } else { 0.0 };
        self.add(row.title, measurement.p50_us / 1e3, Some(f64::from(row.round_trips) * self.round_trip_ms + flush_ms));
        if row.has_large_values {
            let for_each = |position: usize| (after[position] - before[position]) / measurement.answered as f64;
            self.add(P99, measurement.p99_us / 1e3, None);
            self.add(FLUSHES, for_each(0), Some(1.0));
            self.add(WRITTEN, for_each(1) / 1e3, None);
        }
        Ok(())
    }

    /// The API server uses all members in turn. Two of three are followers, so its median is that of a follower.
    fn time_api_server(&mut self, program: &Path) -> Result<()> {
        let mut server = ApiServer::new(program, &self.cluster.directory)?;
        server.start(&self.cluster, MEMBERS)?;

        let election = on_this_thread(apiserver::election_updates(&server, SAMPLES))?;
        let kubectl = apiserver::kubectl_gets(&server, SAMPLES)?;
        self.add(KUBECTL, kubectl, None);
        self.add(ELECTION, election, Some(2.0 * self.round_trip_ms + self.flush_ms));
        self.cluster.check_alive()
    }

    fn load(&self, keyspace: &Rc<Keyspace>, load: &Load, to: To) -> Result<Measurement> {
        let measurement = compare::measure(&self.cluster, keyspace, load, to)?;
        ensure!(measurement.failures.is_empty(), "requests failed: {:?}", measurement.failures);
        Ok(measurement)
    }

    /// The flushes and the written bytes of the average disk.
    fn counters(&self) -> Result<[f64; 2]> {
        let all = self.disks.iter().map(Disk::counters).collect::<Result<Vec<_>>>()?;
        let sums: [u64; 2] = [all.iter().map(|it| it.flushes).sum(), all.iter().map(|it| it.written_bytes).sum()];
        Ok(sums.map(|sum| sum as f64 / MEMBERS as f64))
    }

    fn add(&mut self, title: &'static str, value: f64, floor: Option<f64>) {
        self.figures.push(Figure { side: self.side, title, value, floor });
    }
}

fn median_ms(times: &[Duration]) -> f64 {
    let times: Vec<f64> = times.iter().map(|time| time.as_secs_f64() * 1e3).collect();
    quantile(&times, 0.5).expect("there are samples")
}

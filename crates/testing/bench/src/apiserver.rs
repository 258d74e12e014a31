//! Measures what a client of the real kube-apiserver sees, with each program as its store.
//!
//! A round starts three members, and an API server that first has one of them as its endpoint, and then all.

mod connection;
mod loads;
mod server;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::cluster::{Cluster, Shape};
use crate::figure::Side;
use crate::load::on_this_thread;
use crate::origin::Origin;
use crate::{machine, markdown, pages};
use loads::Lists;

pub use loads::{election_updates, kubectl_gets};
pub use server::ApiServer;

const MEMBERS: usize = 3;

/// One reader for each listed resource, and four.
const FEW_READERS: usize = 5;
const MANY_READERS: usize = 20;

/// The writes of each kind whose latency is measured.
const WRITES: usize = 300;

/// What to measure.
pub struct Settings {
    pub programs: Vec<(Side, PathBuf)>,
    pub api_server: PathBuf,
    pub rounds: usize,
    /// The duration of each load of lists.
    pub measured: Duration,
    /// The objects with which the API server starts in the end.
    pub objects: usize,
    /// Further flags of the members.
    pub extra: Vec<String>,
    pub directory: PathBuf,
    /// Whether the tables of the README and the manual are written.
    pub writes_pages: bool,
}

/// The figures of a round, in the order of [`measure`]. Less is better.
const TITLES: [&str; 12] = [
    "consistent lists in a row, one endpoint (ms)",
    "the same with three endpoints (ms)",
    "the same with 20 readers of five resources (ms)",
    "create (ms)",
    "update (ms)",
    "from the start of an update to its watch event (ms)",
    "start of the API server with all objects (s)",
    "written to a member's disk for each of ten writes a second (kB)",
    "the same at 100 writes a second (kB)",
    "processor time, five readers, one endpoint (% of a core)",
    "the same with three endpoints (% of a core)",
    "the same with 20 readers (% of a core)",
];

/// The README has this many of them.
const README_ROWS: usize = 9;

type Figures = [f64; TITLES.len()];

/// Runs all rounds, and prints the medians with their ranges.
pub fn run(settings: &Settings) -> Result<bool> {
    let origin = Origin::of(settings.programs.iter().map(|(side, program)| (*side, program.as_path())))?;
    let mut rounds = Vec::new();

    for round in 1..=settings.rounds {
        for side in Side::in_round(round) {
            let Some((_, program)) = settings.programs.iter().find(|(of, _)| *of == side) else { continue };
            let figures = measure(settings, program).with_context(|| format!("measuring {}", program.display()))?;
            rounds.push((side, figures));
        }
    }

    let page = format!("{}\n{}", table(&rounds, TITLES.len()), pages::source(&origin, settings.rounds));
    print!("{page}");

    if settings.writes_pages {
        pages::write(pages::README, pages::API_SERVER, &table(&rounds, README_ROWS))?;
        pages::write(pages::KUBERNETES, pages::API_SERVER, &page)?;
    }
    Ok(true)
}

fn table(rounds: &[(Side, Figures)], rows: usize) -> String {
    let rows = TITLES.into_iter().take(rows).enumerate().map(|(row, title)| {
        let values = |side| rounds.iter().filter(|(of, _)| *of == side).map(|(_, figures)| figures[row]).collect();
        (title, markdown::less_is_better(Side::BOTH.map(values)))
    });
    markdown::table(&["Quorate", "etcd", "gain"], rows)
}

fn measure(settings: &Settings, program: &Path) -> Result<Figures> {
    let directory = settings.directory.join(format!("bench-{}-apiserver", std::process::id()));
    let cluster = Cluster::start(program, &Shape { members: MEMBERS, is_secured: false }, &directory, &settings.extra)?;
    let mut server = ApiServer::new(&settings.api_server, &directory)?;
    let in_a_row = |server: &ApiServer, readers| {
        on_this_thread(loads::lists(server, Lists::in_a_row(readers), settings.measured)).map(|lists| lists.median_ms)
    };

    server.start(&cluster, 1)?;
    let one_endpoint_ms = in_a_row(&server, 1)?;
    let one_endpoint = costs(&cluster, &server, Lists::at_fixed_rate(FEW_READERS), settings.measured)?;

    server.start(&cluster, MEMBERS)?;
    let all_endpoints_ms = in_a_row(&server, 1)?;
    let many_readers_ms = in_a_row(&server, MANY_READERS)?;
    let all_endpoints = costs(&cluster, &server, Lists::at_fixed_rate(FEW_READERS), settings.measured)?;
    let many_readers = costs(&cluster, &server, Lists::at_fixed_rate(MANY_READERS), settings.measured)?;
    let light = costs(&cluster, &server, Lists::light(), settings.measured)?;
    let writes = on_this_thread(loads::writes(&server, WRITES))?;

    server.stop();
    loads::multiply_objects(cluster.endpoint(0), settings.objects)?;
    cluster.settle();
    let start = server.start(&cluster, MEMBERS)?;

    cluster.check_alive()?;
    Ok([
        one_endpoint_ms,
        all_endpoints_ms,
        many_readers_ms,
        writes.create_ms,
        writes.update_ms,
        writes.event_ms,
        start.as_secs_f64(),
        light.bytes_per_write / 1e3,
        all_endpoints.bytes_per_write / 1e3,
        one_endpoint.cores * 100.0,
        all_endpoints.cores * 100.0,
        many_readers.cores * 100.0,
    ])
}

struct Costs {
    /// Those of the API server and all members.
    cores: f64,
    bytes_per_write: f64,
}

fn costs(cluster: &Cluster, server: &ApiServer, lists: Lists, measured: Duration) -> Result<Costs> {
    let seconds = || {
        let own = server.pid().and_then(machine::process_seconds).context("the API server has exited")?;
        anyhow::Ok(own + cluster.process_seconds())
    };
    let seconds_before = seconds()?;
    let bytes_before = cluster.written_bytes();

    let outcome = on_this_thread(loads::lists(server, lists, measured))?;

    let bytes = (cluster.written_bytes() - bytes_before) as f64 / MEMBERS as f64;
    let cores = (seconds()? - seconds_before) / measured.as_secs_f64();
    Ok(Costs { cores, bytes_per_write: bytes / outcome.writes as f64 })
}

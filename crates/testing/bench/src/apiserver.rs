//! Measures what a client of the real kube-apiserver sees, with each program as its store.
//!
//! A round starts three members, and an API server that first has one of them as its endpoint, and then all.

mod connection;
mod loads;
mod server;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::cluster::{Cluster, Shape};
use crate::figure::{Side, quantile};
use crate::load::on_this_thread;
use crate::{machine, markdown};
use loads::Lists;
use server::ApiServer;

const MEMBERS: usize = 3;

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
}

/// Titles with their values, in the order of the table. Less is better.
type Figures = Vec<(&'static str, f64)>;

/// Runs all rounds, and prints the medians.
pub fn run(settings: &Settings) -> Result<bool> {
    let mut titles = Vec::new();
    let mut values = BTreeMap::<_, Vec<f64>>::new();

    for round in 1..=settings.rounds {
        for side in Side::in_round(round) {
            let Some((_, program)) = settings.programs.iter().find(|(of, _)| *of == side) else { continue };
            let figures = measure(settings, program).with_context(|| format!("measuring {}", program.display()))?;

            titles = figures.iter().map(|(title, _)| *title).collect();
            for (title, value) in figures {
                values.entry((title, side == Side::Ours)).or_default().push(value);
            }
        }
    }

    let rows = titles.into_iter().map(|title| {
        let [ours, etcd] = [true, false].map(|is_ours| quantile(values.get(&(title, is_ours))?, 0.5));
        let ratio = ours.zip(etcd).map(|(ours, etcd)| etcd / ours);
        let cell = |value: Option<f64>| value.map(|value| format!("{value:.1}")).unwrap_or_default();
        (title, [ours, etcd, ratio].map(cell).to_vec())
    });
    print!("{}", markdown::table(&["Quorate", "etcd", "etcd / Quorate"], rows));
    Ok(true)
}

fn measure(settings: &Settings, program: &Path) -> Result<Figures> {
    let directory = settings.directory.join(format!("bench-{}-apiserver", std::process::id()));
    let cluster = Cluster::start(program, &Shape { members: MEMBERS, is_secured: false }, &directory, &settings.extra)?;
    let mut server = ApiServer::new(&settings.api_server, &directory)?;
    let lists = |server: &ApiServer, lists| on_this_thread(loads::lists(server, lists, settings.measured));
    let mut figures = Figures::new();

    server.start(&cluster, 1)?;
    figures.push(("consistent lists in a row, one endpoint (ms)", lists(&server, Lists::in_a_row(1))?.median_ms));
    figures.push(("processor time at a fixed rate, one endpoint (% of a core)", {
        at_fixed_rate(&cluster, &server, settings.measured)?.cores * 100.0
    }));

    server.start(&cluster, MEMBERS)?;
    figures.push(("consistent lists in a row, three endpoints (ms)", lists(&server, Lists::in_a_row(1))?.median_ms));
    figures.push(("the same with 20 readers of 5 resources (ms)", lists(&server, Lists::in_a_row(20))?.median_ms));
    let costs = at_fixed_rate(&cluster, &server, settings.measured)?;
    figures.push(("processor time at a fixed rate, three endpoints (% of a core)", costs.cores * 100.0));
    figures.push(("written to a member's disk for each write (kB)", costs.bytes_per_write / 1e3));

    let writes = on_this_thread(loads::writes(&server, WRITES))?;
    figures.push(("create (ms)", writes.create_ms));
    figures.push(("update (ms)", writes.update_ms));
    figures.push(("from the start of an update to its watch event (ms)", writes.event_ms));

    server.stop();
    loads::multiply_objects(cluster.endpoint(0), settings.objects)?;
    cluster.settle();
    figures.push(("start of the API server with many objects (s)", server.start(&cluster, MEMBERS)?.as_secs_f64()));

    cluster.check_alive()?;
    Ok(figures)
}

struct Costs {
    /// Those of the API server and all members.
    cores: f64,
    bytes_per_write: f64,
}

fn at_fixed_rate(cluster: &Cluster, server: &ApiServer, measured: Duration) -> Result<Costs> {
    let seconds = || {
        let own = server.pid().and_then(machine::process_seconds).context("the API server has exited")?;
        anyhow::Ok(own + cluster.process_seconds())
    };
    let seconds_before = seconds()?;
    let bytes_before = cluster.written_bytes();

    let outcome = on_this_thread(loads::lists(server, Lists::AT_FIXED_RATE, measured))?;

    let bytes = (cluster.written_bytes() - bytes_before) as f64 / MEMBERS as f64;
    let cores = (seconds()? - seconds_before) / measured.as_secs_f64();
    Ok(Costs { cores, bytes_per_write: bytes / outcome.writes as f64 })
}

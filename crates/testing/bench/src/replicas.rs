//! Measures what replicas cost the voters, and what they take off them.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

use crate::cluster::{self, Cluster, Placement, Shape};
use crate::delay::Route;
use crate::figure::Side;
use crate::histogram::Histogram;
use crate::keyspace::Keyspace;
use crate::load::{Wire, endpoint::Endpoint, on_this_thread};
use crate::origin::Origin;
use crate::request::Kind;
use crate::{machine, markdown, pages, proxy, started};

const VOTERS: usize = 3;
const KEYS: usize = 1_000;
const VALUE_BYTES: usize = 1 << 10;
const PUT_INTERVAL: Duration = Duration::from_millis(10);

const NEAR: Route = Route { delay: Duration::ZERO, per_byte: Duration::ZERO };
const FAR: Route = Route { delay: Duration::from_millis(40), ..NEAR };
/// That is 20 kB a second, or a fifth of the puts.
const NARROW: Route = Route { per_byte: Duration::from_micros(50), ..FAR };

/// What to measure.
pub struct Settings {
    pub programs: Vec<(Side, PathBuf)>,
    pub rounds: usize,
    /// The duration of each load.
    pub measured: Duration,
    pub directory: PathBuf,
    /// Whether the tables of the manual are written.
    pub writes_pages: bool,
}

/// The title of a row, and its two figures in one round.
type Figures = (&'static str, [f64; 2]);

/// Runs all rounds, and prints a table for the puts and one for the watchers.
pub fn run(settings: &Settings) -> Result<bool> {
    let origin = Origin::of(settings.programs.iter().map(|(side, program)| (*side, program.as_path())))?;
    let mut puts = Vec::new();
    let mut watchers = Vec::new();

    for (side, program) in settings.programs.iter().cycle().take(settings.rounds * settings.programs.len()) {
        eprintln!("measuring {}", program.display());
        let round = Round { settings, program, keyspace: Rc::new(Keyspace::new(KEYS, VALUE_BYTES)) };
        if *side == Side::Ours {
            puts.extend(round.puts()?);
        }
        watchers.extend(round.watchers(*side)?);
    }

    let text = format!(
        "{}\n{}\n{}",
        table(&["median of a put (ms)", "p99 (ms)"], &puts),
        table(&["events a second", "CPU of the voters for each put (ms)"], &watchers),
        pages::source(&origin, settings.rounds)
    );
    print!("{text}");
    if settings.writes_pages {
        pages::write(pages::PERFORMANCE, pages::REPLICAS, &text)?;
    }
    Ok(true)
}

fn table(headings: &[&str; 2], figures: &[Figures]) -> String {
    let first_round = figures.iter().enumerate().take_while(|(at, (title, _))| *at == 0 || *title != figures[0].0);
    let rows = first_round.map(|(_, (title, _))| {
        let rounds = |at: usize| Vec::from_iter(figures.iter().filter(|it| it.0 == *title).map(|it| it.1[at]));
        (*title, [0, 1].map(|at| markdown::with_range(&rounds(at), "")).to_vec())
    });
    markdown::table(headings, rows)
}

struct Round<'a> {
    settings: &'a Settings,
    program: &'a Path,
    keyspace: Rc<Keyspace>,
}

impl Round<'_> {
    /// All peer ports are behind relays, so that only the routes differ between the rows.
    fn start(&self) -> Result<Cluster> {
        let directory = self.settings.directory.join(format!("bench-{}-replicas", std::process::id()));
        let placement = Placement { delay: Some(Duration::ZERO), ..Placement::default() };
        // A new cluster would otherwise refuse a replica for five seconds.
        let flags = ["--strict-reconfig-check=false".to_owned()];
        Cluster::start_placed(
            self.program,
            &Shape { members: VOTERS, is_secured: false },
            &directory,
            &flags,
            &placement,
        )
    }

    fn puts(&self) -> Result<Vec<Figures>> {
        let rows: [(&str, &[Route], bool); 3] = [
            ("no replica", &[], false),
            ("three replicas nearby", &[NEAR; 3], false),
            ("three at 80 ms, of which one is frozen and one has a slow link", &[FAR, FAR, NARROW], true),
        ];

        let measure = |(title, routes, freezes): (&'static str, &[Route], bool)| {
            let mut cluster = self.start()?;
            routes.iter().try_for_each(|route| cluster.add_replica(self.program, *route).map(drop))?;
            let leader = cluster.endpoint(cluster.leader()?);
            if freezes {
                started::pause(cluster.pid(VOTERS));
            }

            let latencies = on_this_thread(time_puts(leader, &self.keyspace, self.settings.measured))?;
            cluster.check_alive()?;
            Ok((title, [0.5, 0.99].map(|part| latencies.quantile(part).as_secs_f64() * 1e3)))
        };
        rows.into_iter().map(measure).collect()
    }

    fn watchers(&self, side: Side) -> Result<Vec<Figures>> {
        let mut cluster = self.start()?;
        let leader = cluster.leader()?;
        let direct = self.watch(&cluster, cluster.endpoint(leader))?;

        if side == Side::Ours {
            let replica = cluster.add_replica(self.program, NEAR)?;
            let moved = self.watch(&cluster, cluster.endpoint(replica))?;
            return Ok(vec![("Quorate's leader", direct), ("a replica", moved)]);
        }
        let moved = proxy::in_front_of(&cluster, leader, self.program, &mut |proxy, _| self.watch(&cluster, proxy))?;
        Ok(vec![("etcd's leader", direct), ("etcd's gRPC proxy", moved)])
    }

    /// The rate of events, and the CPU time of all voters for each put, in milliseconds.
    fn watch(&self, cluster: &Cluster, endpoint: &Endpoint) -> Result<[f64; 2]> {
        let seconds = || (0..VOTERS).filter_map(|index| machine::process_seconds(cluster.pid(index))).sum::<f64>();
        cluster.settle();

        let seconds_before = seconds();
        let revision_before = cluster::revision(endpoint)?;
        let outcome = proxy::watch(endpoint, &self.keyspace, self.settings.measured)?;
        let spent = seconds() - seconds_before;
        Ok([outcome.rate(), spent * 1e3 / (cluster::revision(endpoint)? - revision_before) as f64])
    }
}

/// Sends one put in each interval.
async fn time_puts(endpoint: &Endpoint, keyspace: &Keyspace, measured: Duration) -> Result<Histogram> {
    let mut wire = Wire::open(endpoint, Kind::Put.path()).await?;
    let mut ticks = tokio::time::interval(PUT_INTERVAL);
    let mut latencies = Histogram::new();
    let mut body = Vec::new();

    for number in (0..keyspace.len()).cycle().take(measured.div_duration_f64(PUT_INTERVAL) as usize) {
        Kind::Put.encode(keyspace, number, &mut body);
        ticks.tick().await;
        let sent = Instant::now();
        wire.connection.request(0, &body)?;

        let mut answer = None;
        while answer.is_none() {
            wire.flush()?;
            tokio::time::timeout(testkit::TIMEOUT, wire.read()).await.context("a put has timed out")??;
            wire.receive(|_, reply| answer = Some(reply.map(drop)))?;
        }
        answer.transpose().map_err(|reason| anyhow!("a put has failed: {reason}"))?;
        latencies.record(sent.elapsed());
    }
    Ok(latencies)
}

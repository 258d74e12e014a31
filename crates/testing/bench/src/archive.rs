//! `bench archive`: what continuous backup costs a cluster, and how long a restore from it takes.
//!
//! The archiver follows the leader. The followers do the same work with and without it, so the members' processor time
//! is measured in units of theirs. That cancels the changing speed of a machine, which is larger than the cost.

use std::path::PathBuf;
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};
use testkit::Log;

use anyhow::{Context, Result, bail, ensure};
use quorate_client::{Client, Config, Op, Txn};

use crate::cluster::{self, Cluster, Shape};
use crate::compare::measure;
use crate::figure::{To, quantile};
use crate::keyspace::Keyspace;
use crate::load::{Extent, Load};
use crate::request::Kind;
use crate::{machine, started};

/// The connections, the puts in flight on each, and the size of a value.
const LOADS: [(usize, usize, usize); 3] = [(10, 100, 256), (10, 1, 256), (10, 30, 4096)];
const KEYS: usize = 2000;
/// The restored data consists of random hexadecimal values, which compress to half.
const VALUE_BYTES: usize = 4000;
const VALUES_PER_TXN: usize = 128;
const CHANGES: u64 = 1_000_000;
const RESTORES: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(10);

/// What to measure, and for how long.
pub struct Settings {
    /// An `etcd` program. `etcdctl` and `etcdutl` are next to it.
    pub program: PathBuf,
    pub turns: usize,
    /// How long each load is measured in each turn.
    pub measured: Duration,
    /// The size of the values that are restored.
    pub mib: usize,
    /// Receives the archive. The cluster's directory is next to it.
    pub directory: PathBuf,
}

/// Runs both measurements and prints their medians.
///
/// # Errors
/// When a program or a request fails.
pub fn run(settings: &Settings) -> Result<()> {
    for (connections, in_flight, value_bytes) in LOADS {
        let load = Load { kind: Kind::Put, connections, in_flight, extent: Extent::after_warm_up(settings.measured) };
        let keyspace = Rc::new(Keyspace::new(KEYS, value_bytes));
        let mut ratios = Vec::new();
        for turn in 0..settings.turns {
            let mut costs = [0.0; 2];
            for is_archived in [turn % 2 == 0, turn % 2 == 1] {
                costs[usize::from(is_archived)] = cost(settings, &keyspace, &load, is_archived)?;
            }
            ratios.push(costs[1] / costs[0]);
        }
        let name = format!("{} puts of {value_bytes} B in flight", connections * in_flight);
        println!("{name}: processor time with the archiver {}", spread(&ratios));
    }
    restore(settings)
}

/// The processor time of all members under a load, divided by that of the followers.
fn cost(settings: &Settings, keyspace: &Rc<Keyspace>, load: &Load, is_archived: bool) -> Result<f64> {
    let cluster = start(settings, 3)?;
    let leader = cluster.leader()?;
    let archiver = is_archived.then(|| start_archiver(settings, &cluster, leader)).transpose()?;
    if is_archived {
        // A first hash under the load would add a cost that the archiver's schedule otherwise limits.
        let hashes = || cluster.metric(leader, &["grpc_server_handled_total", "HashKV"]);
        until("the archiver has its first hash", || Ok(hashes()?.is_some_and(|count| count > 0.0)))?;
    }
    let seconds = || [0, 1, 2].map(|member| machine::process_seconds(cluster.pid(member)).unwrap_or_default());
    let before = seconds();
    put(&cluster, keyspace, load)?;
    let spent: Vec<f64> = seconds().iter().zip(before).map(|(after, before)| after - before).collect();
    archiver.into_iter().for_each(started::end);
    started::remove_directory(&settings.directory);
    let all: f64 = spent.iter().sum();
    Ok(all / (all - spent[leader]))
}

/// Compares `archive restore` with `snapshot restore` of its result.
fn restore(settings: &Settings) -> Result<()> {
    let cluster = start(settings, 1)?;
    fill(&cluster, settings.mib)?;
    let archiver = start_archiver(settings, &cluster, 0)?;
    put(&cluster, &Rc::new(Keyspace::new(10 * KEYS, 256)), &Load::fill(Kind::Put, CHANGES))?;
    let last = format!("\"lastRevision\":{}", cluster::revision(cluster.endpoint(0))?);
    let list = ["archive", "list", "archive", "-w", "json"];
    until("the last change is archived", || Ok(etcdutl(settings, &list)?.0.contains(&last)))?;
    println!("the archiver's peak memory: {} MB", machine::peak_bytes(archiver).unwrap_or_default() / 1_000_000);
    started::end(archiver);
    drop(cluster);

    let (mut times, mut ratios) = (Vec::new(), Vec::new());
    for _ in 0..RESTORES {
        let archive = etcdutl(settings, &["archive", "restore", "archive", "--output", "restored.db"])?.1;
        let snapshot = etcdutl(settings, &["snapshot", "restore", "restored.db", "--data-dir", "restored"])?.1;
        std::fs::remove_file(settings.directory.join("restored.db"))?;
        std::fs::remove_dir_all(settings.directory.join("restored"))?;
        times.push(archive);
        ratios.push(archive / snapshot);
    }
    println!("archive restore, seconds: {}; divided by snapshot restore: {}", spread(&times), spread(&ratios));
    Ok(())
}

fn start(settings: &Settings, members: usize) -> Result<Cluster> {
    started::make_directory(&settings.directory)?;
    let quota = format!("--quota-backend-bytes={}", (2 * settings.mib + 8192) << 20);
    let directory = settings.directory.with_extension("cluster");
    Cluster::start(&settings.program, &Shape { members, is_secured: false }, &directory, &[quota])
}

/// Returns the pid once the first snapshot is stored.
fn start_archiver(settings: &Settings, cluster: &Cluster, member: usize) -> Result<u32> {
    let (mut command, log) = (tool(settings, "etcdctl"), settings.directory.join("archiver.log"));
    command.args(["archive", "run", "archive", "--endpoints", &cluster.endpoint(member).address]);
    let pid = started::spawn(&mut command, &Log::new(&log))?;
    until("a snapshot is stored", || {
        let output = String::from_utf8_lossy(&std::fs::read(&log)?).into_owned();
        ensure!(started::ended(pid).is_none(), "the archiver has exited:\n{output}");
        Ok(output.contains("stored a snapshot"))
    })?;
    Ok(pid)
}

fn put(cluster: &Cluster, keyspace: &Rc<Keyspace>, load: &Load) -> Result<()> {
    let failures = measure(cluster, keyspace, load, To::Leader)?.failures;
    ensure!(failures.is_empty(), "puts failed: {failures:?}");
    Ok(())
}

fn fill(cluster: &Cluster, mib: usize) -> Result<()> {
    let mut rng = fastrand::Rng::with_seed(1);
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let kv = Client::new(Config::to([cluster.endpoint(0).address.clone()]))?.kv();
        for txn in 0..(mib << 20).div_ceil(VALUE_BYTES * VALUES_PER_TXN) {
            let put = |at| {
                let value: String = (0..VALUE_BYTES / 32).map(|_| format!("{:032x}", rng.u128(..))).collect();
                Op::put(format!("/large/{txn:06}/{at:03}"), value)
            };
            (0..VALUES_PER_TXN).map(put).fold(kv.txn(), Txn::then).commit().await?;
        }
        Ok(())
    })
}

fn tool(settings: &Settings, name: &str) -> std::process::Command {
    let mut command = testkit::command::new(settings.program.with_file_name(name));
    command.current_dir(&settings.directory).env("TMPDIR", ".");
    command
}

/// Returns the output and the seconds.
fn etcdutl(settings: &Settings, arguments: &[&str]) -> Result<(String, f64)> {
    let began = Instant::now();
    let output = tool(settings, "etcdutl").args(arguments).output().context("starting etcdutl")?;
    ensure!(output.status.success(), "etcdutl {arguments:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok((String::from_utf8_lossy(&output.stdout).into_owned(), began.elapsed().as_secs_f64()))
}

fn until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    while !holds()? {
        if began.elapsed() > TIMEOUT {
            bail!("timed out waiting until {what}");
        }
        thread::sleep(POLL);
    }
    Ok(())
}

/// The median and the range.
fn spread(values: &[f64]) -> String {
    let [low, median, high] = [0.0, 0.5, 1.0].map(|part| quantile(values, part).expect("there is a value"));
    format!("{median:.3} ({low:.3}..{high:.3})")
}

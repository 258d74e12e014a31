//! The differential suite: sends the same requests to etcd and to Quorate, and compares every response.
//!
//! A seed determines a test run (`lane`) and its sequence of steps (`grammar`). `run` sends the steps to both sides and
//! stops at the first difference, and `minimise` shortens the sequence. The servers are black boxes, reached over gRPC.

mod cluster;
mod diff;
mod excluded;
mod grammar;
mod lane;
mod minimise;
mod proxied;
mod release;
mod request;
mod response;
mod run;
mod side;
mod timeout;
mod watch;

use anyhow::Result;
use clap::Parser;
use cluster::Programs;
use futures_util::future::join_all;
use lane::{Lane, Proxied};
use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The default number of seeds.
const SEEDS: u64 = 20;
/// A default run fails if it compares fewer requests.
const REQUESTS_MIN: u64 = 200_000;
/// Attempts for a mixed lane. Its election timeout is short, so a stall of the machine can change the leader and leave
/// the outcome of a write unknown. Other lanes have a stable leader and one attempt. A difference never
/// starts a lane again.
const MIXED_ATTEMPTS: usize = 4;

#[derive(Parser)]
#[command(
    name = "compat",
    about = "Sends the same requests to etcd and to Quorate, and compares the responses",
    disable_version_flag = true
)]
struct Arguments {
    /// Path of Quorate's etcd program
    #[arg(long)]
    ours: PathBuf,
    /// Path of the real etcd
    #[arg(long)]
    real: PathBuf,
    /// Only this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Limit on the steps of each seed
    #[arg(long)]
    steps: Option<usize>,
    /// Number of seeds
    #[arg(long, default_value_t = SEEDS)]
    seeds: u64,
    /// Run for this many minutes
    #[arg(long)]
    minutes: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Number of concurrent lanes
    #[arg(long, default_value_t = 6)]
    lanes: usize,
    /// Send the requests through gRPC proxies
    #[arg(long)]
    proxy: Option<Proxied>,
}

/// The directory for data. It is in memory if possible, because disks are not under test.
fn scratch() -> PathBuf {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() }
}

struct Totals {
    next: AtomicU64,
    requests: AtomicU64,
    events: AtomicU64,
    lanes: AtomicU64,
    interrupted: AtomicU64,
    differences: Mutex<Vec<String>>,
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let release = release::of(&arguments.real)?;
    let programs = Programs { ours: arguments.ours.clone(), real: arguments.real.clone(), release };
    let started = Instant::now();
    let totals = Totals {
        next: AtomicU64::new(arguments.from),
        requests: AtomicU64::new(0),
        events: AtomicU64::new(0),
        lanes: AtomicU64::new(0),
        interrupted: AtomicU64::new(0),
        differences: Mutex::default(),
    };
    let runners = if arguments.seed.is_some() { 1 } else { arguments.lanes };
    let ends = join_all((0..runners).map(|_| runner(&arguments, &programs, started, &totals))).await;
    ends.into_iter().collect::<Result<()>>()?;
    let load = |number: &AtomicU64| number.load(Ordering::Relaxed);
    let requests = load(&totals.requests);
    let differences = totals.differences.into_inner();
    println!("not compared with etcd {}:", release.series());
    for excluded in excluded::EXCLUDED.iter().filter(|excluded| excluded.applies_to(release)) {
        println!("  {}: {}", excluded.name, excluded.why);
    }
    println!(
        "{requests} requests and {} events compared in {} lanes ({} interrupted and run again), {} mismatches, {:.0} s",
        load(&totals.events),
        load(&totals.lanes),
        load(&totals.interrupted),
        differences.len(),
        started.elapsed().as_secs_f64(),
    );
    if !differences.is_empty() {
        println!("etcd and Quorate differ:\n{}", differences.join("\n"));
        return Ok(ExitCode::FAILURE);
    }
    let all = arguments.seed.is_none() && arguments.minutes.is_none() && arguments.steps.is_none();
    if all && arguments.seeds >= SEEDS && requests < REQUESTS_MIN {
        println!("only {requests} requests were compared, at least {REQUESTS_MIN} should be");
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs lanes one after another.
async fn runner(arguments: &Arguments, programs: &Programs, started: Instant, totals: &Totals) -> Result<()> {
    loop {
        let stop = !totals.differences.lock().is_empty();
        let seed = arguments.seed.unwrap_or_else(|| totals.next.fetch_add(1, Ordering::Relaxed));
        let over = match (arguments.seed, arguments.minutes) {
            (Some(_), _) => false,
            (None, Some(minutes)) => started.elapsed() >= Duration::from_secs(60 * minutes),
            (None, None) => seed >= arguments.from + arguments.seeds,
        };
        if over || stop {
            return Ok(());
        }
        let mut lane = Lane::of(seed, programs.release);
        lane = arguments.proxy.map_or(lane, |proxied| lane.through(proxied));
        lane.steps = arguments.steps.map_or(lane.steps, |steps| steps.min(lane.steps));
        run_lane(programs, lane, totals).await?;
        if arguments.seed.is_some() {
            return Ok(());
        }
    }
}

/// Runs one lane. A timeout counts as a difference.
async fn run_lane(programs: &Programs, lane: Lane, totals: &Totals) -> Result<()> {
    let mut steps = grammar::sequence(lane);
    steps.retain(|step| lane.proxied.is_none_or(|proxied| proxied::includes(proxied, step)));
    let (started, scratch) = (Instant::now(), scratch());
    let mut attempt = 1;
    let outcome = loop {
        let outcome = run::run(programs, &scratch, lane, &steps).await?;
        let Some(why) = &outcome.interrupted else { break outcome };
        println!("seed {} was interrupted after {} requests: {why}", lane.seed, outcome.requests);
        if !lane.is_mixed() || attempt == MIXED_ATTEMPTS {
            break outcome;
        }
        totals.interrupted.fetch_add(1, Ordering::Relaxed);
        attempt += 1;
    };
    totals.requests.fetch_add(outcome.requests, Ordering::Relaxed);
    totals.events.fetch_add(outcome.events, Ordering::Relaxed);
    totals.lanes.fetch_add(1, Ordering::Relaxed);
    println!(
        "seed {} ({:?}{}): {} requests, {} events in {:.1} s",
        lane.seed,
        lane.kind,
        if lane.limits.tight { ", tight" } else { "" },
        outcome.requests,
        outcome.events,
        started.elapsed().as_secs_f64()
    );
    let options =
        if lane.proxied.is_some() { "--proxies".to_owned() } else { format!("--release {}", lane.release.series()) };
    let repeat = format!("`cargo x compat {options} --seed {}`", lane.seed);
    let message = match (outcome.mismatch, outcome.interrupted) {
        (Some(mismatch), _) => {
            println!(
                "seed {} differs at step {}:\n{}\nlooking for the shortest sequence …",
                lane.seed, mismatch.at, mismatch.message
            );
            let (shortest, mismatch) = minimise::minimise(programs, &scratch, lane, &steps, mismatch).await?;
            let lines: Vec<String> = shortest.iter().map(|step| format!("  {}", diff::truncate(step, 500))).collect();
            let count = lines.len();
            format!("{repeat}, {count} steps:\n{}\n{}", lines.join("\n"), mismatch.message)
        }
        (None, Some(why)) => format!("{repeat} was interrupted in attempt {attempt}: {why}"),
        (None, None) => return Ok(()),
    };
    println!("{message}");
    totals.differences.lock().push(message);
    Ok(())
}

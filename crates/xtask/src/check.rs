//! The steps of `cargo x check`, which must pass before a change is done.

use crate::{build, chaos, clients, compat, go, real_etcd, shell, tests, tidy};
use anyhow::{Context, Result, bail};
use std::process::Command;
use std::thread;
use std::time::Instant;

/// Simulated clusters in each check.
const CHECK_SEEDS: u64 = 2_000;

/// Additional seeds with disk corruption on any number of members.
const CHECK_SEEDS_BEYOND: u64 = 500;

/// The fault injection rounds of each check.
const CHAOS: [chaos::Options; 2] = [faults(1940, 3), faults(4234, 5)];

/// A one-minute round with all kinds of faults.
const fn faults(seed: u64, members: u64) -> chaos::Options {
    chaos::Options {
        minutes: Some(1),
        seed: Some(seed),
        members: Some(members),
        leaders: None,
        demand: &REQUIRED_FAULTS,
    }
}

/// Faults that must have an effect in each round. These can find a target whatever other faults are active.
const REQUIRED_FAULTS: [&str; 22] = [
    "majority killed",
    "all killed",
    "all but one stopped (SIGSTOP)",
    "one isolated",
    "majority and minority split",
    "all apart",
    "ring: each hears only its neighbours",
    "one link, one way",
    "one link comes and goes",
    "delay and jitter",
    "loss",
    "packets doubled and out of order",
    "connections reset within a message",
    "clients cut off from one",
    "clients hear nothing",
    "power of all lost",
    "wall clock jumps forward",
    "wall clock jumps back",
    "one replaced by a new member",
    "one member more for a while",
    "peer URL updated",
    "two members updated at once",
];

type Step = (&'static str, fn() -> Result<()>);

const STEPS: [Step; 10] = [
    ("format", || shell::run(shell::cargo(&["fmt", "--all", "--check"])).context("`cargo x fix` formats")),
    ("tidy", tidy::tidy),
    ("lints", lints),
    ("build", build_all),
    ("tests", tests::run),
    ("compat", || compat::differential(compat::Options::default())),
    ("clients", || clients::run(None)),
    ("sim", simulate),
    // The schedule is fixed, like the simulator's seeds. `cargo x chaos` generates other schedules.
    ("chaos", || chaos::run(&CHAOS)),
    ("documentation", documentation),
];

/// Runs every step, or those whose name contains `only`. Stops at the first failure.
pub fn check(only: Option<&str>) -> Result<()> {
    let chosen = STEPS.iter().filter(|(name, _)| only.is_none_or(|part| name.contains(part)));
    let mut ran = 0;
    for (name, step) in chosen {
        println!("── {name}");
        let started = Instant::now();
        step().with_context(|| format!("step \"{name}\" failed; `cargo x check --only {name}` repeats it"))?;
        println!("── {name}: {:.0} s", started.elapsed().as_secs_f64());
        ran += 1;
    }
    if ran == 0 {
        let names: Vec<&str> = STEPS.iter().map(|(name, _)| *name).collect();
        bail!("no step matches; available: {}", names.join(", "));
    }
    println!("all checks passed");
    Ok(())
}

/// Formats the code and applies clippy's fixes.
pub fn fix() -> Result<()> {
    shell::run(shell::cargo(&["fmt", "--all"]))?;
    shell::run(shell::cargo(&["clippy", "--workspace", "--all-targets", "--fix", "--allow-dirty", "--allow-staged"]))?;
    shell::run(shell::cargo(&["fmt", "--all"]))
}

/// Runs the simulator: replays one seed with its trace, or runs many.
pub fn sim(seed: Option<u64>, seeds: Option<u64>, minutes: Option<u64>, members: Option<u64>) -> Result<()> {
    let mut command = Command::new(build::programs(&["sim"])?.join("sim"));
    command.current_dir(shell::root());
    match (seed, seeds, minutes) {
        (Some(seed), None, None) => command.arg("replay").arg(seed.to_string()),
        (None, seeds, None) => command.args(["seeds", &seeds.unwrap_or(CHECK_SEEDS).to_string()]),
        (None, None, Some(minutes)) => command.args(["minutes", &minutes.to_string()]),
        _ => bail!("give one of: a seed to replay, --seeds N, --minutes N"),
    };
    if let Some(members) = members {
        command.args(["--members", &members.to_string()]);
    }
    shell::run(command)
}

/// Like `sim`, with disk corruption on any number of members.
pub fn sim_beyond(seed: Option<u64>, seeds: Option<u64>) -> Result<()> {
    let mut command = Command::new(build::programs(&["sim"])?.join("sim"));
    command.current_dir(shell::root()).arg("beyond");
    match seed {
        Some(seed) => command.arg("replay").arg(seed.to_string()),
        None => command.arg(seeds.unwrap_or(CHECK_SEEDS_BEYOND).to_string()),
    };
    shell::run(command)
}

/// Benchmarks Quorate and the real etcd under the same load.
pub fn bench(rest: &[String]) -> Result<()> {
    let real =
        real_etcd::build_3_7("the comparison")?.with_context(|| format!("{} is needed to build etcd", go::NEEDED))?;
    shell::run(shell::cargo(&["build", "-q", "--release", "-p", "etcd", "-p", "etcdctl", "-p", "bench"]))?;
    let bin = shell::target().join("release");
    let mut command = Command::new(bin.join("bench"));
    command.arg("compare").arg("--ours").arg(bin.join("etcd")).arg("--real").arg(real.join("etcd")).args(rest);
    command.current_dir(shell::root());
    shell::run(command)
}

/// Runs the simulator on many seeds. Scenarios and mutants run with the tests instead.
fn simulate() -> Result<()> {
    sim(None, Some(CHECK_SEEDS), None, None)?;
    sim_beyond(None, Some(CHECK_SEEDS_BEYOND))
}

fn lints() -> Result<()> {
    let mut command = build::cargo("clippy");
    command.args(["--all-targets", "--", "-D", "warnings"]);
    shell::run(command)
}

/// Builds everything that later steps run. External dependencies are fetched in parallel, which mostly waits for the
/// network.
fn build_all() -> Result<()> {
    thread::scope(|scope| {
        scope.spawn(fetch);
        build::all()
    })
}

/// Ignores errors: the step that needs a missing dependency retries and reports it.
fn fetch() {
    let _packages = chaos::install();
    let _real = real_etcd::fetch_3_5();
    if go::is_installed() {
        let _real = real_etcd::build_3_7("");
    }
    clients::prepare();
}

fn documentation() -> Result<()> {
    let mut command = build::cargo("doc");
    command.args(["--no-deps", "--document-private-items"]);
    command.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    shell::run(command)
}

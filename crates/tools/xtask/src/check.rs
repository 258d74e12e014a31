//! The steps of `cargo x check`, which must pass before a change is done.

use crate::build::Profile;
use crate::clients::Driver;
use crate::schedule::{self, Step};
use crate::{
    chaos, chart, clients, compat, console, dist, e2e, kubernetes_storage, migrate, packages, reference, shell, tidy,
    tools, workflows,
};
use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use std::path::PathBuf;
use std::process::Command;

/// Simulated clusters in each check.
const CHECK_SEEDS: u64 = 2_000;

/// Additional seeds with disk corruption on any number of members.
const CHECK_SEEDS_UNLIMITED_FAULTS: u64 = 500;

/// The fault injection rounds of each check.
const CHAOS: [chaos::Options; 2] = [faults(1940, 3), faults(4234, 5)];

/// A one-minute round with all kinds of faults.
const fn faults(seed: u64, members: u64) -> chaos::Options {
    chaos::Options {
        minutes: Some(1),
        seed: Some(seed),
        members: Some(members),
        leaders: None,
        required_faults: &REQUIRED_FAULTS,
    }
}

/// Faults that must have an effect in each round. These can find a target whatever other faults are active.
const REQUIRED_FAULTS: [&str; 22] = [
    "majority killed",
    "all killed",
    "all but one stopped (SIGSTOP)",
    "one isolated",
    "majority and minority split",
    "all isolated",
    "ring: each reaches only its neighbours",
    "one link, one way",
    "one link flaps",
    "delay and jitter",
    "loss",
    "packets duplicated and reordered",
    "connections reset within a message",
    "clients cut off from one",
    "clients cannot receive",
    "power of all lost",
    "wall clock jumps forward",
    "wall clock jumps back",
    "one replaced by a new member",
    "one member added temporarily",
    "peer URL updated",
    "two members updated at once",
];

/// The packages of `--quick`. They need no async runtime and no C compiler, so they build quickly.
const CORE: [&str; 7] =
    ["quorate-bolt", "quorate-disk", "quorate-member", "quorate-proto", "quorate-raft", "quorate-store", "sim"];

const FORMAT: Step =
    ("format", || shell::run(shell::cargo(&["fmt", "--all", "--check"])).context("`cargo x fix` formats"));
const TIDY: Step = ("tidy", tidy::tidy);

/// The steps of `--quick`.
const QUICK: [Step; 5] = [
    FORMAT,
    TIDY,
    ("core-lints", || on_core("clippy", &["--all-targets", "--", "-D", "warnings"])),
    ("core-tests", || on_core("test", &["--no-fail-fast"])),
    ("core-sim", simulate),
];

/// The steps that need only Rust and a C compiler.
const BASIC: [Step; 9] = [
    FORMAT,
    TIDY,
    ("tests", test_product),
    ("test-tools", test_tools),
    ("build", e2e::build_basic),
    ("e2e", e2e::basic),
    ("sim", simulate),
    ("model", || check_model(&["short"])),
    ("lints", || clippy(&["--", "-D", "warnings"])),
];

/// These steps use the processor time that `e2e` leaves. `sim` comes first, because `lints` holds cargo's lock,
/// which `e2e` needs for a moment at its start.
const BESIDE_E2E: [&str; 3] = ["sim", "model", "lints"];

/// The steps that `--all` adds. docs/internals/testing.md lists their prerequisites.
const FURTHER: [Step; 27] = [
    ("documentation", documentation),
    ("book", book),
    ("client-lints", clients::lint),
    ("shell-lints", dist::lint_scripts),
    ("chart-lints", chart::lint),
    ("console-lints", console::lint),
    ("workflow-lints", workflows::lint),
    ("dependencies", dist::check_dependencies),
    ("packages", packages::check),
    ("with-tools", e2e::with_tools),
    ("privileged", e2e::privileged),
    ("with-etcd", e2e::with_etcd),
    ("tools", e2e::tools),
    ("timed", e2e::timed),
    ("scale", e2e::scale),
    ("compat", || {
        compat::differential(compat::Options::default(), None)
            .and_then(|()| compat::proxies(compat::Options::default()))
    }),
    ("clients", || clients::run(None)),
    ("patroni", clients::patroni),
    ("kubernetes", kubernetes_storage::check),
    ("console", console::test),
    ("migrate", migrate::check),
    ("install", e2e::install),
    ("histories", explore_histories),
    ("all-models", || check_model(&["long", "conditions"])),
    ("chaos", inject_faults),
    ("memory", flood_small_members),
    ("sick-member", compare_clients),
];

/// The step named `only`, or else those whose name contains it. Without `only`, the basic steps or all.
fn choose(all: bool, only: Option<&str>) -> Result<Vec<Step>> {
    let steps = || BASIC.into_iter().chain(FURTHER);
    let Some(part) = only else { return Ok(if all { steps().collect() } else { BASIC.to_vec() }) };
    let is_exact = steps().any(|(name, _)| name == part);
    let chosen: Vec<Step> = steps().filter(|(name, _)| *name == part || !is_exact && name.contains(part)).collect();
    if chosen.is_empty() {
        let names: Vec<&str> = steps().map(|(name, _)| name).collect();
        bail!("no step matches {part:?}; available: {}", names.join(", "));
    }
    Ok(chosen)
}

/// Runs the chosen steps. Stops at the first failure.
pub fn check(all: bool, only: Option<&str>, after_tests: bool) -> Result<()> {
    let chosen = choose(all, only)?.into_iter().filter(|(name, _)| !(after_tests && *name == "tests"));
    let (beside, steps): (Vec<Step>, _) = chosen.partition(|(name, _)| only.is_none() && BESIDE_E2E.contains(name));
    for step in steps {
        schedule::run_with(step, if step.0 == "e2e" { &beside } else { &[] })?;
    }
    println!("all checks passed");
    Ok(())
}

/// Checks the crates in `core/`, and runs the simulator.
pub fn quick() -> Result<()> {
    QUICK.into_iter().try_for_each(|step| schedule::run_with(step, &[]))?;
    println!("the quick checks passed");
    Ok(())
}

fn test_product() -> Result<()> {
    let mut cargo = shell::cargo(&["test", "-q", "--no-fail-fast"]);
    cargo.env(e2e::BASIC_TIER, "1");
    shell::run(cargo)
}

/// Runs the tests of the packages that `cargo test` omits.
fn test_tools() -> Result<()> {
    let metadata = shell::metadata()?;
    let defaults = metadata["workspace_default_members"].as_array().context("cargo names no default members")?;
    let packages = metadata["packages"].as_array().context("cargo names no packages")?;

    // `e2e` has none of the selected targets. With it, the dependencies keep the features of `cargo test`.
    let mut cargo = shell::cargo(&["test", "-q", "--no-fail-fast", "--package=e2e", "--lib", "--bins"]);
    for package in packages.iter().filter(|package| !defaults.contains(&package["id"])) {
        cargo.arg("--package").args(package["name"].as_str());
        for target in package["targets"].as_array().into_iter().flatten() {
            if target["kind"][0] == "test" && target["test"] == true {
                cargo.arg("--test").args(target["name"].as_str());
            }
        }
    }
    shell::run(cargo)
}

fn on_core(command: &str, arguments: &[&str]) -> Result<()> {
    let mut cargo = shell::cargo(&[command, "-q"]);
    cargo.args(CORE.iter().flat_map(|package| ["--package", package])).args(arguments);
    shell::run(cargo)
}

/// Writes the generated code and pages, formats the code and applies clippy's fixes.
pub fn fix() -> Result<()> {
    shell::run(shell::cargo(&["run", "-q", "--package=protogen"]))?;
    reference::write()?;
    shell::run(shell::cargo(&["fmt", "--all"]))?;
    clippy(&["--fix", "--allow-dirty", "--allow-staged"])?;
    shell::run(shell::cargo(&["fmt", "--all"]))
}

/// Runs the simulator: replays one seed with its trace, or runs many.
pub fn sim(seed: Option<u64>, seeds: Option<u64>, minutes: Option<u64>, members: Option<u64>) -> Result<()> {
    let mut command = Command::new(simulator()?);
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
pub fn sim_unlimited_faults(seed: Option<u64>, seeds: Option<u64>) -> Result<()> {
    let mut command = Command::new(simulator()?);
    command.current_dir(shell::root()).arg("unlimited-faults");
    match seed {
        Some(seed) => command.arg("replay").arg(seed.to_string()),
        None => command.arg(seeds.unwrap_or(CHECK_SEEDS_UNLIMITED_FAULTS).to_string()),
    };
    shell::run(command)
}

/// Builds the simulator without the rest of the workspace, and returns its path.
fn simulator() -> Result<PathBuf> {
    shell::run(shell::cargo(&["build", "-q", "--profile=explorer", "--package=sim", "--bin=sim"]))?;
    Ok(shell::target().join("explorer/sim"))
}

/// Runs the simulator on all seeds of its scenarios, on its mutants, and on many random seeds.
fn simulate() -> Result<()> {
    let mut tests = shell::cargo(&["test", "-q", "--profile=explorer"]);
    tests.args(["--package=scenarios", "--test=scenarios", "--package=sim", "--test=simulation"]);
    shell::run(tests)?;

    let program = simulator()?;
    [("seeds", CHECK_SEEDS), ("unlimited-faults", CHECK_SEEDS_UNLIMITED_FAULTS)].iter().try_for_each(|(kind, seeds)| {
        let mut command = Command::new(&program);
        command.current_dir(shell::root()).args([*kind, &seeds.to_string()]);
        shell::run(command)
    })
}

/// Runs these commands of the model checker.
fn check_model(commands: &[&str]) -> Result<()> {
    let run =
        |command| shell::run(shell::cargo(&["run", "-q", "--profile=explorer", "--package=model", "--", command]));
    commands.iter().copied().try_for_each(run)
}

/// Runs every order of four mistakes of an operator, and longer random ones.
fn explore_histories() -> Result<()> {
    let program = simulator()?;
    [["seeds", "20000"], ["orders", "4"]].iter().try_for_each(|arguments| {
        let mut command = Command::new(&program);
        command.current_dir(shell::root()).arg("histories").args(arguments);
        shell::run(command)
    })
}

/// The schedule is fixed, like the simulator's seeds. `cargo x chaos` generates other schedules.
fn inject_faults() -> Result<()> {
    chaos::run(&CHAOS)?;
    chaos::table(&[])?;
    shell::run(Profile::Optimised.cargo(&["test", "-q", "--workspace", "--test", "cleanup"]))
}

/// A member without a quorum treats TLS differently, so the columns with such a restart run in both ways.
fn compare_clients() -> Result<()> {
    chaos::clients(&chaos::ClientOptions::default())?;
    let columns = ["restarted", "majority-lost"].map(str::to_owned).to_vec();
    // Node's client opens a new channel after each failed call. With TLS and beside twelve other drivers, it then stalls
    // for seconds, also towards healthy members. Its counts would measure the machine.
    let (node, others) = Driver::value_variants().iter().partition(|driver| matches!(driver, Driver::Node));
    [others, node].into_iter().try_for_each(|drivers| {
        chaos::clients(&chaos::ClientOptions { drivers, columns: columns.clone(), tls: true, ..Default::default() })
    })
}

fn flood_small_members() -> Result<()> {
    let arguments = "--ours-only --rounds=1 --seconds=20 --only=floods --with=--memory-limit-bytes=536870912";
    crate::bench::run(&arguments.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

/// Two selections together cover all targets. `--tests` omits those with `test = false`, and makes cargo ignore `--test`.
fn clippy(arguments: &[&str]) -> Result<()> {
    [&["--bins", "--examples", "--tests"][..], &["--test", "*"]].iter().try_for_each(|targets| {
        shell::run(shell::cargo(
            &[&["clippy", "-q", "--workspace", "--features=e2e/all", "--lib", "--benches"], *targets, arguments]
                .concat(),
        ))
    })
}

fn documentation() -> Result<()> {
    let mut command = shell::cargo(&["doc", "-q", "--workspace", "--no-deps", "--document-private-items"]);
    command.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    shell::run(command)
}

fn book() -> Result<()> {
    let mut command = Command::new(tools::mdbook()?);
    command.arg("build").current_dir(shell::root());
    shell::run(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(all: bool, only: Option<&str>) -> Vec<&'static str> {
        choose(all, only).unwrap().into_iter().map(|(name, _)| name).collect()
    }

    #[test]
    fn further_steps_run_only_on_request() {
        assert_eq!(names(false, None).last(), Some(&"lints"));
        assert_eq!(names(true, None).len(), BASIC.len() + FURTHER.len());
        assert_eq!(names(false, Some("chaos")), ["chaos"]);
    }

    #[test]
    fn an_exact_name_selects_one_step() {
        assert_eq!(names(false, Some("tools")), ["tools"]);
        assert_eq!(names(false, Some("with")), ["with-tools", "with-etcd"]);
        assert!(choose(false, Some("nothing")).unwrap_err().to_string().contains("available: format, tidy"));
    }
}

//! The command line of the simulator. `usage` lists the commands.

mod histories_command;
mod processor_time;

use processor_time::processor_seconds;
use sim::check::auth::Decisions;
use sim::check::record::Counts;
use sim::detection::{ALL, Detection, Detector};
use sim::faults::{Corruption, HEAL, KINDS, NAMES, can_overlap};
use sim::ledger::FaultStats;
use sim::load::Mix;
use sim::scenario::Variant;
use sim::{Settings, Totals, World, run, scenario};
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// In this many seeds, every kind of fault must have an effect.
const SEEDS_FOR_COVERAGE: u64 = 1_000;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let mut args: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match (number_of(&mut args, "--from"), number_of(&mut args, "--members")) {
        (Ok(from), Ok(members)) => run_command(&args, from.unwrap_or(0), members).unwrap_or_else(usage),
        _ => usage(),
    }
}

/// Removes a flag and its numeric value from the arguments, and returns the value.
fn number_of(args: &mut Vec<&str>, flag: &str) -> Result<Option<u64>, ()> {
    let Some(at) = args.iter().position(|arg| *arg == flag) else { return Ok(None) };
    let number = args.get(at + 1).and_then(|number| number.parse().ok()).ok_or(())?;
    args.drain(at..at + 2);
    Ok(Some(number))
}

/// Runs a command. Returns `None` if the arguments are invalid.
fn run_command(args: &[&str], from: u64, members: Option<u64>) -> Option<ExitCode> {
    let members = match members {
        Some(members @ 1..=7) => Some(members as usize),
        Some(_) => return None,
        None => None,
    };
    let world = |seed| Settings { members, ..Settings::of(seed) };
    Some(match *args {
        ["replay", seed] => replay(world(seed.parse().ok()?)),
        ["seeds", count] => run_many(world, from..from.saturating_add(count.parse().ok()?), None),
        ["repairs", count] => run_repairs(world, from..from.saturating_add(count.parse().ok()?)),
        ["minutes", minutes] => run_many(world, from..u64::MAX, Some(minutes.parse().ok()?)),
        ["unlimited-faults" | "beyond", count] => {
            run_unlimited_faults(world, from..from.saturating_add(count.parse().ok()?))
        }
        ["unlimited-faults" | "beyond", "replay", seed] => {
            replay(Settings { unlimited_faults: true, ..world(seed.parse().ok()?) })
        }
        ["scenario", name, seed] => run_scenario(name, seed.parse().ok()?, None),
        ["scenario", name, seed, mutant] => run_scenario(name, seed.parse().ok()?, Some(mutant)),
        ["mutants", seeds] => mutants(seeds.parse().ok()?, None),
        ["mutants", seeds, name] => mutants(seeds.parse().ok()?, Some(name)),
        ["waits", seeds] => waits(seeds.parse().ok()?),
        ["history", requests] => history(requests.parse().ok()?),
        ["histories", ref rest @ ..] => histories_command::run(rest, from)?,
        ["matrix", seeds] => matrix(seeds.parse().ok()?, None),
        ["matrix", seeds, name] => matrix(seeds.parse().ok()?, Some(name)),
        _ => return None,
    })
}

/// Prints how many power losses beside a dead member end in a wait.
fn waits(seeds: u64) -> ExitCode {
    for (case, faults) in sim::waits::CASES {
        let waits = (0..seeds).filter(|&seed| sim::waits::ends_in_wait(seed, faults)).count();
        println!("{case}: {waits} of {seeds}");
    }
    ExitCode::SUCCESS
}

fn usage() -> ExitCode {
    eprintln!(
        "usage: sim replay SEED | sim seeds N [--from SEED] [--members 1..7] | sim minutes N [--from SEED] | \
         sim unlimited-faults N [--from SEED] | sim unlimited-faults replay SEED | sim scenario NAME SEED [MUTANT] | \
         sim repairs N [--from SEED] | sim mutants N [NAME] | sim matrix N [NAME] | sim history N | sim waits N | \
         sim histories orders DEPTH [SETTING] [MUTANT] | sim histories seeds|sizes N [--from SEED] [MUTANT] | \
         sim histories replay [sizes] SEED|CASE [MUTANT]"
    );
    ExitCode::from(2)
}

fn replay(settings: Settings) -> ExitCode {
    let outcome = run(Settings { verbose: true, ..settings });
    println!("seed {} passed: {outcome:?}", settings.seed);
    ExitCode::SUCCESS
}

/// Runs one scenario, optionally with a mutant.
fn run_scenario(name: &str, seed: u64, mutant: Option<&str>) -> ExitCode {
    let known =
        |wanted: &str| ALL.into_iter().map(|(mutant, ..)| mutant).find(|mutant| format!("{mutant:?}") == wanted);
    let broken = mutant.and_then(known);
    let Some((_, scenario)) = scenario::ALL.into_iter().find(|(known, _)| *known == name) else {
        return unknown("scenario", Some(name));
    };
    if broken.is_none() && mutant.is_some() {
        return unknown("mutant", mutant);
    }
    println!("{name} passed: {:?}", scenario(Variant { seed, mutant: broken }));
    ExitCode::SUCCESS
}

/// The totals of the runs that passed, and the seeds that failed.
type Results = (Totals, Vec<u64>);

/// Runs the seeds on one thread per core until all are done or the deadline passes. One seed in fifty runs twice and
/// must produce the same trace.
fn run_all(world: impl Fn(u64) -> Settings + Sync, seeds: Range<u64>, deadline: impl Fn() -> bool + Sync) -> Results {
    let next = AtomicU64::new(seeds.start);
    let results = Mutex::new(Results::default());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end || deadline() {
                        return;
                    }
                    run_one(world(seed), &results);
                }
            });
        }
    });
    results.into_inner().expect("workers have exited")
}

/// Runs a range of seeds, optionally with a time limit, and prints statistics.
fn run_many(world: impl Fn(u64) -> Settings + Sync, seeds: Range<u64>, minutes: Option<u64>) -> ExitCode {
    // The runner may read the real clock. Simulations may not.
    #[allow(clippy::disallowed_methods)]
    let started = std::time::Instant::now();
    let members = world(0).members;
    let limit = minutes.map(|minutes| std::time::Duration::from_secs(60 * minutes));
    let (total, failed) = run_all(world, seeds, || limit.is_some_and(|limit| started.elapsed() > limit));
    let elapsed = started.elapsed().as_secs_f64();
    let counts = total.counts;
    let size = members.map_or("1 to 7".to_owned(), |members| members.to_string());
    // Use CPU time, because other processes may share the cores.
    let spent = processor_seconds().unwrap_or(elapsed);
    println!(
        "{} seeds of {size} members in {elapsed:.1} s ({spent:.1} s of CPU time): {:.0} cluster-hours per core-hour, {:.0} of them under faults; {} requests, {} answered, {} watch events, \
         {} progress responses, {} renewals, {} leases revoked, {} faults with effect, {} crashes, {} partitions, {} snapshots, {} elections, {} members replaced; {} violations",
        total.runs,
        total.simulated_seconds / spent,
        total.seconds_under_faults / spent,
        counts.asked,
        counts.answered,
        counts.events,
        counts.progress,
        counts.renewals,
        counts.revoked,
        counts.faults,
        counts.crashes,
        counts.partitions,
        counts.snapshots,
        counts.elections,
        counts.replaced,
        failed.len(),
    );
    println!("peak queue sizes: {:?}; limits reached: {:?}", total.peak_queues, counts.limit_hits);
    println!(
        "{} snapshots under load after the faults; {} entries read from the retained log",
        counts.catch_up_snapshots, counts.fetched
    );
    println!("without an operator: {:?}", counts.repairs);
    print_decisions(&counts);
    print_fault_stats(&total.kinds, Corruption::OneDisk);
    // Fewer seeds, or those of one cluster size, need not cover everything.
    if members.is_none() && total.runs >= SEEDS_FOR_COVERAGE {
        let ineffective = (0..KINDS).filter(|&kind| kind != HEAL && total.kinds.effective[kind] == 0);
        let rare = [
            (counts.limit_hits.retained, "a full retained log"),
            (counts.repairs.from_log, "a repair from the log"),
            (counts.repairs.from_peer, "a repair from a peer"),
            (counts.repairs.wal, "a repaired write-ahead log"),
            (counts.repairs.rollbacks, "a detected rollback"),
            (counts.repairs.interrupted, "an interrupted repair"),
        ];
        let rare = rare.into_iter().filter(|(count, _)| *count == 0).map(|(_, name)| name);
        let missing: Vec<&str> =
            ineffective.map(|kind| NAMES[kind]).chain(total.never_happened()).chain(rare).collect();
        if !missing.is_empty() && failed.is_empty() {
            println!("these never happened, so the seeds check too little: {}", missing.join(", "));
            return ExitCode::FAILURE;
        }
    }
    report_failures(&failed, "")
}

/// Runs seeds that corrupt the disks of any number of members.
fn run_unlimited_faults(world: impl Fn(u64) -> Settings + Sync, seeds: Range<u64>) -> ExitCode {
    let (total, failed) = run_all(|seed| Settings { unlimited_faults: true, ..world(seed) }, seeds, || false);
    let counts = total.counts;
    println!(
        "{} seeds with corrupt disks on any number of members: {} halted, {} could continue; {} requests, {} answered, \
         {} watch events, {} faults with effect, {} crashes; {} violations",
        total.runs,
        total.halted,
        total.runs - total.halted,
        counts.asked,
        counts.answered,
        counts.events,
        counts.faults,
        counts.crashes,
        failed.len(),
    );
    print_decisions(&counts);
    print_fault_stats(&total.kinds, Corruption::Unlimited);
    report_failures(&failed, " --unlimited-faults")
}

/// Runs as many seeds as the range has, from its start on, and skips those without repairs.
fn run_repairs(world: impl Fn(u64) -> Settings + Sync, seeds: Range<u64>) -> ExitCode {
    let chosen = (seeds.start..).filter(|seed| world(*seed).repairs);
    let nth = |number| world(chosen.clone().nth(number as usize).expect("seeds with repairs recur"));
    let (total, failed) = run_all(nth, 0..seeds.end - seeds.start, || false);
    println!("{} seeds without an operator: {:?}; {} violations", total.runs, total.counts.repairs, failed.len());
    report_failures(&failed, "")
}

fn print_decisions(counts: &Counts) {
    let Decisions { allowed, refused, outdated } = counts.decisions;
    println!(
        "with authentication: {allowed} requests allowed, {refused} refused, {outdated} of them for an old auth \
         revision; {} watches lost their permission",
        counts.watches_revoked
    );
}

/// Prints the fault kinds that had no effect and the pairs that never overlapped.
fn print_fault_stats(kinds: &FaultStats, corruption: Corruption) {
    let named = |wanted: &dyn Fn(usize) -> bool| {
        // Healing is not a fault.
        let names: Vec<&str> =
            (0..KINDS).filter(|&kind| kind != HEAL && wanted(kind)).map(|kind| NAMES[kind]).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    };
    println!(
        "{} faults drawn, {} with effect; kinds never drawn: {}; kinds without effect: {}",
        kinds.total_drawn(),
        kinds.total_effective(),
        named(&|kind| kinds.drawn[kind] == 0),
        named(&|kind| kinds.drawn[kind] > 0 && kinds.effective[kind] == 0),
    );
    let mut rarest: Vec<usize> = (0..KINDS).filter(|&kind| kind != HEAL).collect();
    rarest.sort_by_key(|&kind| kinds.effective[kind]);
    let rarest: Vec<String> = rarest[..5]
        .iter()
        .map(|&kind| format!("{} {} of {}", NAMES[kind], kinds.effective[kind], kinds.drawn[kind]))
        .collect();
    println!("  fewest: {}", rarest.join(", "));
    let pairs = (0..KINDS).flat_map(|one| (0..one).map(move |other| (other, one)));
    let possible: Vec<(usize, usize)> = pairs.filter(|&(one, other)| can_overlap(one, other, corruption)).collect();
    let missing: Vec<String> = possible
        .iter()
        .filter(|&&(one, other)| !kinds.have_overlapped(one, other))
        .map(|&(one, other)| format!("{} and {}", NAMES[one], NAMES[other]))
        .collect();
    println!("{} of {} pairs of kinds overlapped in time", possible.len() - missing.len(), possible.len());
    if !missing.is_empty() {
        println!("  never: {}", missing.join("; "));
    }
}

fn report_failures(failed: &[u64], how: &str) -> ExitCode {
    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    for seed in failed {
        println!("  seed {seed} failed; `cargo x sim {seed}{how}` replays it");
    }
    ExitCode::FAILURE
}

/// Prints the first seed below `seeds` that detects each mutant, or only one, and how.
fn mutants(seeds: u64, name: Option<&str>) -> ExitCode {
    let is_chosen = |mutant| name.is_none_or(|name| format!("{mutant:?}") == name);
    let chosen: Vec<_> = ALL.into_iter().filter(|&(mutant, ..)| is_chosen(mutant)).collect();
    if chosen.is_empty() {
        return unknown("mutant", name);
    }
    let mut all = true;
    for (mutant, detector, _) in chosen {
        // The runner may read the real clock. Simulations may not.
        #[allow(clippy::disallowed_methods)]
        let started = std::time::Instant::now();
        let detection = detector.detect(mutant, seeds);
        let seconds = started.elapsed().as_secs_f64();
        all &= matches!(detection, Detection::Caught(..));
        println!("{mutant:?} | {} | {seconds:.1} s | {}", detector.name(), summarize(&detection.to_string()));
    }
    if all { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn unknown(what: &str, name: Option<&str>) -> ExitCode {
    eprintln!("unknown {what} {:?}", name.unwrap_or_default());
    ExitCode::from(2)
}

/// Generates one long history and measures how long checking it takes.
fn history(requests: u64) -> ExitCode {
    let mut world = World::scripted(Variant::of(1), 3);
    world.set_load(Mix::default(), 2_000, None);
    while world.counts().asked < requests {
        world.run_for(1_000_000);
    }
    // The runner may read the real clock. Simulations may not.
    #[allow(clippy::disallowed_methods)]
    let now = std::time::Instant::now;
    let mut quiesced = now();
    let outcome = world.finish_with(|| quiesced = now());
    let seconds = quiesced.elapsed().as_secs_f64();
    let (counts, simulated) = (outcome.counts, outcome.simulated / 1_000_000);
    println!(
        "{} requests, {} answers and {} events in {simulated} simulated seconds: checked in {seconds:.1} s",
        counts.asked, counts.answered, counts.events
    );
    ExitCode::SUCCESS
}

/// Prints which mutants each scenario, or only one, detects within `seeds` seeds.
fn matrix(seeds: u64, only: Option<&str>) -> ExitCode {
    let chosen: Vec<_> = scenario::ALL.into_iter().filter(|(name, _)| only.is_none_or(|only| only == *name)).collect();
    if chosen.is_empty() {
        return unknown("scenario", only);
    }
    for (name, scenario) in chosen {
        let noticed: Vec<String> = ALL
            .into_iter()
            .filter(|&(mutant, ..)| matches!(Detector::Scenario(scenario).detect(mutant, seeds), Detection::Caught(..)))
            .map(|(mutant, ..)| format!("{mutant:?}"))
            .collect();
        println!("{name}: {}", noticed.join(", "));
    }
    ExitCode::SUCCESS
}

/// Returns the first line of a message, truncated.
fn summarize(message: &str) -> String {
    message.lines().next().unwrap_or_default().chars().take(240).collect()
}

fn run_one(settings: Settings, results: &Mutex<Results>) {
    let seed = settings.seed;
    let outcome = std::panic::catch_unwind(|| {
        let outcome = run(settings);
        if seed.is_multiple_of(50) {
            let again = run(settings);
            assert_eq!(outcome.trace_hash, again.trace_hash, "two runs of seed {seed} have different traces");
        }
        outcome
    });
    let (total, failed) = &mut *results.lock().expect("a worker counts without panicking");
    match outcome {
        Ok(outcome) => total.add(&outcome),
        Err(_) => {
            eprintln!("seed {seed} failed (see above)");
            failed.push(seed);
        }
    }
}

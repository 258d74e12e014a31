//! The command `sim histories`.

use crate::processor_time::processor_seconds;
use sim::failure::{Failure, catch};
use sim::histories::explore::{Case, Setting, explore};
use sim::histories::{Counts, Mutant, Options, random, sizes};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;

/// How many failures with the same message are printed.
const EXAMPLES_MAX: usize = 4;

/// Returns `None` if the arguments are invalid.
pub fn run(mut args: &[&str], from: u64) -> Option<ExitCode> {
    let mutant = Mutant::all().find(|mutant| args.last() == Some(&mutant.name().as_str()));
    if mutant.is_some() {
        args = &args[..args.len() - 1];
    }
    let (quiet, verbose) = (Options { mutant, verbose: false }, Options { mutant, verbose: true });
    let failures = match *args {
        ["orders", depth] => orders(Setting::all(), depth.parse().ok()?, quiet),
        ["orders", depth, name] => {
            orders([Setting::all().find(|setting| setting.to_string() == name)?], depth.parse().ok()?, quiet)
        }
        ["seeds", count] => seeds(random::run, "", from..from.saturating_add(count.parse().ok()?), quiet),
        ["sizes", count] => seeds(sizes::run, "sizes ", from..from.saturating_add(count.parse().ok()?), quiet),
        ["replay", ref words @ ..] => {
            let counts = match words.first()?.parse() {
                Ok(seed) => random::run(seed, verbose),
                Err(_) if words[0] == "sizes" => sizes::run(words.get(1)?.parse().ok()?, verbose),
                Err(_) => Case::parse(&words.join(" "))?.run(verbose),
            };
            println!("passed: {counts:?}");
            Vec::new()
        }
        _ => return None,
    };
    Some(report(&failures))
}

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn orders(settings: impl IntoIterator<Item = Setting>, depth: usize, options: Options) -> Vec<(String, Failure)> {
    let (mut failures, mut total) = (Vec::new(), 0);
    for setting in settings {
        let explored = explore(setting, depth, threads(), options);
        let events = setting.events().len();
        let orders: usize = (1..=depth).map(|length| events.pow(length as u32)).sum();
        println!("{setting}: {orders} orders of up to {depth} of {events} events; {:?}", explored.counts);
        total += explored.counts.cases;
        failures.extend(explored.failures.into_iter().map(|(case, failure)| (case.to_string(), failure)));
    }
    println!("{total} cases passed in {:.0} s of CPU time", processor_seconds().unwrap_or(f64::NAN));
    failures
}

fn seeds(run: fn(u64, Options) -> Counts, prefix: &str, seeds: Range<u64>, options: Options) -> Vec<(String, Failure)> {
    let threads = threads();
    let part = |first| seeds.clone().skip(first).step_by(threads).map(|seed| (seed, catch(|| run(seed, options))));
    let results: BTreeMap<u64, Result<Counts, Failure>> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|first| scope.spawn(move || part(first).collect::<Vec<_>>())).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("failures are caught")).collect()
    });
    let mut counts = Counts::default();
    results.values().flatten().for_each(|passed| counts.add(*passed));
    println!("{} seeds in {:.0} s of CPU time: {counts:?}", results.len(), processor_seconds().unwrap_or(f64::NAN));
    results.into_iter().filter_map(|(seed, result)| Some((format!("{prefix}{seed}"), result.err()?))).collect()
}

fn report(failures: &[(String, Failure)]) -> ExitCode {
    let mut kinds: BTreeMap<String, Vec<&(String, Failure)>> = BTreeMap::new();
    for failure in failures {
        let words = failure.1.message.replace(|it: char| !it.is_alphabetic(), "");
        kinds.entry(words).or_default().push(failure);
    }
    for kind in kinds.values() {
        println!("{} times {}", kind.len(), kind[0].1);
        kind.iter().take(EXAMPLES_MAX).for_each(|(case, _)| println!("  sim histories replay {case}"));
    }
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

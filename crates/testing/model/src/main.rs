//! The command line of the model checker.

mod removal;

use std::num::NonZero;
use std::path::Path;
use std::process::ExitCode;

use model::{Bounds, CONDITIONS, LONG, SHORT};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    let passed = match arguments[..] {
        ["short"] => Some(SHORT.iter().all(passes)),
        ["long"] => Some(LONG.iter().all(passes)),
        ["conditions"] => Some(remove_conditions("")),
        ["conditions", filter] => Some(remove_conditions(filter)),
        ["find", rule] => find(rule),
        [name] => Bounds::named(name).map(|bounds| passes(&bounds)),
        _ => None,
    };

    if passed.is_none() {
        let names: Vec<&str> = SHORT.iter().chain(LONG).map(|bounds| bounds.name).collect();
        eprintln!(
            "usage: model short | model long | model conditions [WORDS] | model CHECK\nchecks: {}",
            names.join(" ")
        );
    }
    if passed == Some(true) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn passes(bounds: &Bounds) -> bool {
    let report = model::check(*bounds, std::thread::available_parallelism().map_or(1, NonZero::get));

    match &report.violation {
        Some((violation, steps)) => println!("{}: {violation:?}\n{steps}", bounds.name),
        None if !report.recovers => println!("{}: no path uses all events and ends with a leader", bounds.name),
        None => println!("{}: {} states", bounds.name, report.states),
    }
    report.violation.is_none() && report.recovers
}

fn remove_conditions(filter: &str) -> bool {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    removal::all_are_needed(&root, filter).inspect_err(|error| eprintln!("{error}")).unwrap_or(false)
}

/// For a build without the condition that guarantees `rule`. Returns whether the expected violation is found.
fn find(rule: &str) -> Option<bool> {
    let (name, expected) = CONDITIONS.iter().find(|condition| condition.rule == rule)?.failure;
    let report = model::find(Bounds::named(name)?, expected);

    if let Some((violation, steps)) = &report.violation {
        println!("{name}: {violation:?}\n{steps}");
    }
    Some(report.violation.is_some())
}

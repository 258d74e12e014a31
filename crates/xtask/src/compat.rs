//! `cargo x compat`: compares Quorate's behaviour with the real etcd.

use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{build, clients, real_etcd, shell};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The seed of the differential suite to replay.
    pub seed: Option<u64>,
    /// How long the differential suite runs against each release.
    pub minutes: Option<u64>,
    /// Only this release of the real etcd.
    pub release: Option<Release>,
}

/// The etcd releases that Quorate is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Release {
    /// etcd 3.5.1
    #[value(name = "3.5")]
    V3_5,
    /// etcd 3.7.4
    #[value(name = "3.7")]
    V3_7,
}

impl Release {
    fn name(self) -> &'static str {
        match self {
            Release::V3_5 => "3.5.1",
            Release::V3_7 => "3.7.4",
        }
    }
}

type Step = (&'static str, fn(Options) -> Result<()>);

/// The suites. `cargo x check` runs each as a separate step.
const STEPS: &[Step] = &[("differential", differential), ("clients", |_| clients::run(None))];

/// Runs every step, or only the differential suite if a seed or release is given.
pub fn compat(options: Options) -> Result<()> {
    for (name, step) in STEPS {
        if (options.seed.is_some() || options.release.is_some()) && *name != "differential" {
            continue;
        }
        println!("── compat: {name}");
        step(options).with_context(|| format!("compat step \"{name}\" failed"))?;
    }
    Ok(())
}

/// Sends the same requests to Quorate and to each release of the real etcd.
pub fn differential(options: Options) -> Result<()> {
    let bin = build::programs(&["etcd", "compat"])?;
    for release in [Release::V3_7, Release::V3_5] {
        if options.release.is_some_and(|only| only != release) {
            continue;
        }
        let real = match release {
            Release::V3_5 => Some(real_etcd::fetch_3_5()?),
            Release::V3_7 => real_etcd::build_3_7("the differential suite against etcd 3.7.4")?,
        };
        if let Some(real) = real {
            run_against(release, &bin, &real, options)?;
        }
    }
    Ok(())
}

/// The default number of seeds against 3.5.1: one per kind of lane. 3.7.4 runs all seeds, which cover every combination
/// of a range's options.
const SEEDS_3_5: &str = "8";

/// Runs the suite, then reruns each inconclusive lane alone.
fn run_against(release: Release, bin: &Path, real: &Path, options: Options) -> Result<()> {
    let mut all = program(bin, real);
    if release == Release::V3_5 {
        all.args(["--seeds", SEEDS_3_5]);
    }
    if let Some(seed) = options.seed {
        all.args(["--seed", &seed.to_string()]);
    }
    if let Some(minutes) = options.minutes {
        all.args(["--minutes", &minutes.to_string()]);
    }
    let captured = shell::capture(all)?;
    let seeds = inconclusive_seeds(&captured.output);
    let message = if seeds.is_empty() { "see the output above".to_owned() } else { seeds.join(", ") };
    let first = match Outcome::of_code(captured.status.code(), message) {
        Outcome::Inconclusive(message) if seeds.is_empty() => Outcome::Failed(message),
        first => first,
    };
    rerun_if_inconclusive(&format!("the suite against etcd {}", release.name()), first, || {
        for seed in &seeds {
            let mut alone = program(bin, real);
            alone.args(["--seed", seed]);
            let outcome = Outcome::of(alone)?;
            if outcome != Outcome::Passed {
                return Ok(outcome);
            }
        }
        Ok(Outcome::Passed)
    })
}

fn program(bin: &Path, real: &Path) -> Command {
    let mut command = Command::new(bin.join("compat"));
    command.arg("--ours").arg(bin.join("etcd")).arg("--real").arg(real.join("etcd")).current_dir(shell::root());
    command
}

/// The inconclusive seeds in the suite's output.
fn inconclusive_seeds(output: &str) -> Vec<String> {
    let named = output.lines().filter_map(|line| line.strip_prefix("to be run alone: seed "));
    named.filter_map(|rest| Some(rest.split_once(':')?.0.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inconclusive_seeds_are_parsed() {
        let output = "seed 3 (One): 20000 requests\nto be run alone: seed 7: a timeout at step 12\n\
                    to be run alone: seed 12: interrupted 4 times, by \"x\"\n";
        assert_eq!(inconclusive_seeds(output), ["7", "12"]);
        assert!(inconclusive_seeds("1 request compared").is_empty());
    }
}

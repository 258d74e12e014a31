//! `cargo x chaos`: real processes under real faults.

use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{build, real_etcd, shell};
use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The total running time of all rounds.
    pub minutes: Option<u64>,
    /// The seed of the first round's schedule.
    pub seed: Option<u64>,
    /// The cluster size, 3 or 5. By default it alternates between rounds.
    pub members: Option<u64>,
    /// Only inject this many leader failures, one after the other.
    pub leaders: Option<u64>,
    /// Kinds of faults that must have an effect in each round.
    pub required_faults: &'static [&'static str],
}

/// Verifies that the checks detect lost writes (`--self-test`), then runs faults and load once for each of `runs`. The
/// program checks its own prerequisites.
pub fn run(runs: &[Options]) -> Result<()> {
    let bin = build::programs(&["etcd", "chaos"])?;
    let self_test = || {
        let mut self_test = command(&bin);
        self_test.arg("--self-test");
        Outcome::of(self_test)
    };
    rerun_if_inconclusive("chaos --self-test", self_test()?, self_test)?;
    for run in runs {
        let faults = || Outcome::of(arguments(command(&bin), run));
        match run.seed {
            Some(seed) => rerun_if_inconclusive(&format!("chaos, seed {seed}"), faults()?, faults)?,
            // Without a fixed seed, a rerun would inject different faults.
            None => faults()?.must_pass("chaos")?,
        }
    }
    Ok(())
}

/// Prints these rows of the availability table, or all. Fails if Quorate is worse than etcd 3.7.4.
pub fn table(rows: &[String]) -> Result<()> {
    let (bin, etcd) = (build::programs(&["etcd", "chaos"])?, real_etcd::build_3_7()?.join("etcd"));
    let table = || {
        let mut table = command(&bin);
        table.arg("--table").arg(&etcd).args(rows.iter().flat_map(|row| ["--row", row]));
        Outcome::of(table)
    };
    rerun_if_inconclusive("chaos --table", table()?, table)
}

fn command(bin: &Path) -> Command {
    let mut command = Command::new(bin.join("chaos"));
    command.arg("--etcd").arg(bin.join("etcd")).arg("--directory").arg(shell::target().join("chaos"));
    command
}

fn arguments(mut faults: Command, run: &Options) -> Command {
    let numbers =
        [("--minutes", run.minutes), ("--seed", run.seed), ("--members", run.members), ("--leaders", run.leaders)];
    for (name, value) in numbers {
        if let Some(value) = value {
            faults.args([name, &value.to_string()]);
        }
    }
    for kind in run.required_faults {
        faults.args(["--require-fault", kind]);
    }
    faults
}

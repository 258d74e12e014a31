//! `cargo x chaos`: real processes under real faults.

use crate::build::Profile;
use crate::clients::Driver;
use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{real_etcd, shell};
use anyhow::{Context, Result};
use clap::ValueEnum;
use std::path::{Path, PathBuf};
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

/// The options of the table of clients.
#[derive(Debug, Default, clap::Args)]
pub struct ClientOptions {
    /// Only this client; may be repeated
    #[arg(long = "client", value_name = "NAME", requires = "clients")]
    pub drivers: Vec<Driver>,
    /// Only this column; may be repeated. An unknown name lists all
    #[arg(long = "column", value_name = "NAME", requires = "clients")]
    pub columns: Vec<String>,
    /// The clients connect with TLS
    #[arg(long, requires = "clients")]
    pub tls: bool,
    /// The server program to compare with etcd; by default Quorate is built
    #[arg(long, value_name = "PROGRAM", requires = "clients")]
    pub etcd: Option<PathBuf>,
    /// Keep the logs even if the table passes
    #[arg(long, requires = "clients")]
    pub keep: bool,
}

/// Verifies that the checks detect lost writes (`--self-test`), then runs faults and load once for each of `runs`. The
/// program checks its own prerequisites.
pub fn run(runs: &[Options]) -> Result<()> {
    let bin = Profile::Optimised.programs(&["etcd", "chaos"])?;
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

/// Prints these rows of the availability table, or all. Fails if Quorate is worse than etcd 3.7.
pub fn table(rows: &[String]) -> Result<()> {
    let (bin, etcd) = (Profile::Optimised.programs(&["etcd", "chaos"])?, real_etcd::build_3_7()?.join("etcd"));
    let table = || {
        let mut table = command(&bin);
        table.arg("--table").arg(&etcd).args(rows.iter().flat_map(|row| ["--row", row]));
        Outcome::of(table)
    };
    rerun_if_inconclusive("chaos --table", table()?, table)
}

/// Prints the table of clients. Fails if a client is worse off than with etcd 3.7.
pub fn clients(options: &ClientOptions) -> Result<()> {
    let programs = ["chaos", "chaos-driver"].into_iter().chain(options.etcd.is_none().then_some("etcd"));
    let (bin, real) =
        (Profile::Optimised.programs(&programs.collect::<Vec<_>>())?, real_etcd::build_3_7()?.join("etcd"));
    let ours = options.etcd.clone().unwrap_or_else(|| bin.join("etcd"));
    let drivers = if options.drivers.is_empty() { Driver::value_variants() } else { &options.drivers };
    let drivers = drivers.iter().map(|driver| driver.prepare(&bin)).collect::<Result<Vec<_>>>()?;
    let table = || {
        let mut table = command_for(&bin, &ours);
        table.arg("--clients").arg(&real).args(drivers.iter().flat_map(|driver| ["--driver", driver]));
        table.args(options.columns.iter().flat_map(|column| ["--column", column]));
        table.args(options.tls.then_some("--tls")).args(options.keep.then_some("--keep"));
        // The command line is too long for a message.
        let status = table.status().context("cannot start chaos")?;
        Ok(Outcome::of_code(status.code(), status.to_string()))
    };
    rerun_if_inconclusive("chaos --clients", table()?, table)
}

fn command(bin: &Path) -> Command {
    command_for(bin, &bin.join("etcd"))
}

fn command_for(bin: &Path, server: &Path) -> Command {
    let mut command = Command::new(bin.join("chaos"));
    command.args(["faults", "--etcd"]).arg(server).arg("--directory").arg(shell::target().join("chaos"));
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

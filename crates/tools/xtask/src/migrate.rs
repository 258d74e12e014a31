//! `cargo x migrate`: moves clusters of the real etcd to Quorate and back.

use crate::build::Profile;
use crate::{real_etcd, shell};
use anyhow::{Context, Result};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The options of `chaos migrate`, which checks their values.
#[derive(clap::Args)]
pub struct Options {
    /// The number of runs, with consecutive seeds; 1 with --seed, else 4
    #[arg(long)]
    runs: Option<u32>,
    /// The seed of the first run; 0 by default
    #[arg(long)]
    seed: Option<u32>,
    /// The release of etcd; by default the seed determines it
    #[arg(long, value_parser = ["3.5.1", "3.5", "3.6", "3.7"])]
    release: Option<String>,
    /// The number of concurrent runs; 2 by default
    #[arg(long)]
    jobs: Option<u32>,
}

/// Replaces this process with `chaos migrate`, so that signals reach it.
pub fn run(Options { runs, seed, release, jobs }: Options) -> Result<()> {
    let mut migrate = command()?;
    for (name, value) in [("runs", runs), ("seed", seed), ("jobs", jobs)] {
        migrate.args(value.map(|value| format!("--{name}={value}")));
    }
    migrate.args(release.map(|release| format!("--release={release}")));
    Err(migrate.exec()).context("cannot start chaos")
}

/// The step of the check: one seed for each release.
pub fn check() -> Result<()> {
    shell::run(command()?)
}

/// The program builds Quorate unless `QUORATE_BIN` is set.
fn command() -> Result<Command> {
    real_etcd::all()?;
    let mut command = Command::new(Profile::Optimised.programs(&["chaos"])?.join("chaos"));
    command.arg("migrate");
    Ok(command)
}

//! `chaos` injects faults into real etcd processes and checks their guarantees.
//!
//! ```text
//!   runner                            starts each round in its own namespaces
//!   netns                             a network namespace for each member
//!   network                           forwards every packet through this process
//!   disk, clock, member               a member's file system, wall clock and process
//!   schedule ─▶ injector ─▶ faults    the faults and their times, from one seed
//!   membership                        membership changes during the faults
//!   load ─▶ recorder ─▶ history       requests, responses and watch events
//!   quiesce, check                    the checks after the faults
//!   backup                            snapshots taken meanwhile, restored and compared
//! ```
//!
//! A seed always gives the same schedule. The timing of real processes varies, so a failure may not reproduce.

mod backup;
mod check;
mod clock;
mod disk;
mod effect;
mod faults;
mod findings;
mod history;
mod injector;
mod isolation;
mod load;
mod member;
mod membership;
mod netns;
mod network;
mod quiesce;
mod recorder;
mod run;
mod runner;
mod schedule;
mod setup;

use anyhow::Result;
use clap::Parser;
use std::path::PathBuf;
use std::process::ExitCode;

/// The options of a run.
#[derive(Clone, Debug, Parser)]
#[command(name = "chaos", about = "Real processes of etcd under real faults", disable_version_flag = true)]
pub struct Arguments {
    /// The program under test
    #[arg(long)]
    etcd: PathBuf,
    /// Directory for the logs, and for the data and history of failed rounds
    #[arg(long)]
    directory: PathBuf,
    /// Seed of the fault schedule
    #[arg(long)]
    seed: Option<u64>,
    /// How long all rounds together take, in minutes
    #[arg(long, default_value_t = 2)]
    minutes: u64,
    /// Cluster size, 3 or 5; alternates by default
    #[arg(long, value_parser = three_or_five)]
    members: Option<u64>,
    /// A kind of fault that must have an effect in each round; may be repeated
    #[arg(long, value_name = "KIND", value_parser = fault_kind)]
    demand: Vec<String>,
    /// Only verify that the checks detect lost writes, by a power loss with syncs disabled
    #[arg(long)]
    guard: bool,
    /// Only kill, stop or isolate this many leaders in turn; no request through the other members may fail
    #[arg(long, value_name = "COUNT", conflicts_with_all = ["guard", "demand"])]
    leaders: Option<u32>,
    /// Disables membership changes
    #[arg(long)]
    same_members: bool,
    /// Takes and restores backups in each round; otherwise the seed decides in which
    #[arg(long)]
    backups: bool,
    /// Prints each fault when it starts
    #[arg(long)]
    tell: bool,
    /// Also keeps logs, data and history of rounds that pass
    #[arg(long)]
    keep: bool,
    /// Runs one round of this many seconds in the current namespaces
    #[arg(long, hide = true)]
    inside: Option<u64>,
}

/// Parses the cluster size.
fn three_or_five(text: &str) -> Result<u64, String> {
    match text {
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("the cluster size must be 3 or 5".to_owned()),
    }
}

/// Parses the name of a fault kind.
fn fault_kind(text: &str) -> Result<String, String> {
    let known = faults::KINDS.iter().any(|kind| kind.name == text);
    if known { Ok(text.to_owned()) } else { Err("unknown kind of fault".to_owned()) }
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    match arguments.inside {
        Some(seconds) => run::inside(&arguments, seconds),
        None => runner::rounds(&arguments),
    }
}

//! `chaos` checks the guarantees of real processes: in a long [`soak`], while they [`migrate`] from etcd and back, and
//! under injected faults. The faults need root, and have these parts:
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
//!   availability                      the table of waits during single faults, beside etcd
//!   clients                           the table of what a sick member costs each client library, beside etcd
//! ```
//!
//! A seed always gives the same schedule. The timing of real processes varies, so a failure may not reproduce.

mod arguments;
mod availability;
mod backup;
mod check;
mod clients;
mod clock;
mod columns;
mod disk;
mod effect;
mod endpoints;
mod faults;
mod findings;
mod history;
mod injector;
mod isolation;
mod load;
mod member;
mod membership;
mod migrate;
mod netns;
mod network;
mod prerequisites;
mod quiesce;
mod recorder;
mod retry;
mod rows;
mod run;
mod runner;
mod schedule;
mod setup;
mod soak;

use anyhow::Result;
use arguments::Arguments;
use clap::Parser;
use std::process::ExitCode;

#[derive(Parser)]
#[command(name = "chaos", about = "Checks the guarantees of real processes")]
enum Mode {
    /// Injects faults under load
    Faults(Box<Arguments>),
    /// Runs three members under a steady load, and checks that their use of resources stays flat
    Soak(soak::Arguments),
    /// Moves clusters of the real etcd to Quorate and back
    Migrate(migrate::Arguments),
}

fn main() -> Result<ExitCode> {
    match Mode::parse() {
        Mode::Faults(arguments) => inject_faults(&arguments),
        Mode::Soak(arguments) => soak::run(arguments).map(|()| ExitCode::SUCCESS),
        Mode::Migrate(arguments) => migrate::run(arguments).map(|()| ExitCode::SUCCESS),
    }
}

fn inject_faults(arguments: &Arguments) -> Result<ExitCode> {
    if let Some(row) = &arguments.measure {
        return availability::measure(arguments, row);
    }
    if let Some(real_etcd) = &arguments.table {
        return availability::compare(arguments, real_etcd);
    }
    if let Some(column) = arguments.measure_column {
        return clients::measure(arguments, column);
    }
    if let Some(real_etcd) = &arguments.clients {
        return clients::compare(arguments, real_etcd);
    }
    match arguments.round_seconds {
        Some(seconds) => run::one_round(arguments, seconds),
        None => runner::rounds(arguments),
    }
}

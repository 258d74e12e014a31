//! The parser and the help, for the subcommands of `etcd` that have the syntax of etcdctl.

pub use crate::cli::{Group, Program};
pub use crate::flag::{Flag, Kind};
pub use crate::spec::CommandSpec;

use std::process::ExitCode;

use clap::ArgMatches;

use crate::dispatch::{dispatch, report};
use crate::fail::{Exit, Failure};

/// Parses the command line of this process, and prints the help or runs the command. An error is printed, and gives the
/// exit code 1.
pub fn main(program: &Program, run: impl FnOnce(&[&CommandSpec], &ArgMatches) -> Result<(), String>) -> ExitCode {
    report(dispatch(program, |path, matches| run(path, matches).map_err(|text| Failure::new(Exit::Error, text))))
}

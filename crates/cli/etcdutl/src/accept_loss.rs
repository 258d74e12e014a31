//! `accept-loss`: ends the wait of a member whose log may have lost its end. etcd has no such command.

use std::path::Path;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::spec::CommandSpec;

use crate::args::require;

const DATA_DIR: Flag = Flag::text("data-dir", "", "Required. The data directory of the member that waits");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "After a crash, a member may wait for voters that are down, because only they may have the last acknowledged \
           writes. This command lets it continue without them, and those writes may be lost. Prefer to start the \
           voters.\n\n\
           Run it on the host or in the pod of the member that waits. The member may be running. It needs no quorum \
           and no login, and applies only to the current wait.\n",
    ..CommandSpec::new("accept-loss", "Lets a member that waits for other voters continue, which may lose writes")
        .flags(&[DATA_DIR])
        .without_arguments()
};

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR])?;
    offline::accept_loss(Path::new(&DATA_DIR.value(matches)))
        .map_err(|error| Failure::new(Exit::Error, error.to_string()))?;

    out::line(
        "The member continues as soon as a majority runs. Keep the data of the members that are down: when they return, \
         they show whether a write was lost.",
    )
}

//! `check`: load tests of a cluster.

pub mod datascale;
mod load;
pub mod perf;
mod steps;

use cmdline::spec::CommandSpec;

/// The commands.
pub const COMMAND: CommandSpec =
    CommandSpec::new("check <subcommand>", "commands for checking properties of the etcd cluster")
        .subcommands(&[datascale::COMMAND, perf::COMMAND]);

//! `check`: load tests of a cluster.

pub mod datascale;
mod load;
pub mod perf;
mod progress;
mod steps;

use crate::verb::Verb;

/// The commands.
pub const VERB: Verb = Verb::new("check <subcommand>", "commands for checking properties of the etcd cluster")
    .verbs(&[datascale::VERB, perf::VERB]);

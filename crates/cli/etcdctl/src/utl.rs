//! etcdutl 3.7: operations on backups and on data directories of stopped members.
//!
//! Each command module in `utl/` checks its arguments in the same order as etcd's etcdutl. Crate `offline` does the
//! work, and `show` prints the result.

mod archive;
mod args;
mod cluster;
mod compare;
mod completion;
pub(crate) mod defrag;
pub(crate) mod du;
mod export;
mod hash_kv;
mod import;
mod migrate;
mod progress;
mod salvage;
pub(crate) mod show;
pub(crate) mod snapshot;
mod version;

use std::process::ExitCode;

use clap::ArgMatches;

use self::args::{TIMEOUT, WRITE_OUT};
use crate::cli::{Group, HELP, Program};
use crate::dispatch::{dispatch, is_called_as, report};
use crate::fail::{Exit, Failure, Result};
use crate::progress::Progress;
use crate::spec::CommandSpec;

/// `etcdutl`
pub(crate) static ETCDUTL: Program = Program {
    name: "etcdutl",
    about: "",
    groups: &[Group {
        title: "",
        commands: &[
            defrag::COMMAND,
            snapshot::COMMAND,
            hash_kv::COMMAND,
            version::COMMAND,
            completion::COMMAND,
            migrate::COMMAND,
            compare::COMMAND,
            du::COMMAND,
            import::COMMAND,
            export::COMMAND,
            salvage::COMMAND,
            archive::COMMAND,
            cluster::COMMAND,
            HELP,
        ],
    }],
    global: &[TIMEOUT, WRITE_OUT],
    lists_global: None,
    repeats_errors: true,
};

/// Whether this process was started as `etcdutl`.
pub fn is_called() -> bool {
    is_called_as("etcdutl")
}

/// Runs the command line of this process and returns the exit code.
pub fn main() -> ExitCode {
    let code = report(dispatch(&ETCDUTL, run));
    if std::env::args_os().nth(1).is_some_and(|word| word == "backup") {
        crate::out::warning(crate::v2::commands::NO_BACKUP);
    }
    code
}

fn run(path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let names: Vec<&str> = path.iter().map(|spec| spec.name()).collect();
    match names[..] {
        ["archive", command] => return archive::run(command, matches),
        ["cluster", command] => return cluster::run(command, matches),
        _ => {}
    }
    let _progress = Progress::new(format!("etcdutl {} is running", names.join(" ")));
    match names.as_slice() {
        ["defrag"] => defrag::run(&ETCDUTL, path, matches),
        ["snapshot", "status"] => snapshot::status(matches),
        ["snapshot", "restore"] => snapshot::restore(matches),
        ["hashkv"] => hash_kv::run(&ETCDUTL, path, matches),
        ["compare"] => compare::run(&ETCDUTL, path, matches),
        ["du"] => du::run(&ETCDUTL, path, matches),
        ["import"] => import::run(&ETCDUTL, path, matches),
        ["export"] => export::run(&ETCDUTL, path, matches),
        ["salvage"] => salvage::run(&ETCDUTL, path, matches),
        ["version"] => version::run(),
        ["completion"] => completion::run(&ETCDUTL, path, matches),
        ["migrate"] => migrate::run(&ETCDUTL, path, matches),
        _ => unreachable!("no handler for command: {names:?}"),
    }
}

impl From<offline::Error> for Failure {
    fn from(error: offline::Error) -> Failure {
        Failure::new(Exit::Error, error)
    }
}

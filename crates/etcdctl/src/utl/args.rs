//! Global flags of etcdutl, and checks of the arguments of its commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::ArgMatches;

use crate::cli::Program;
use crate::fail::{Exit, Failure, Result};
use crate::flag::{Flag, Kind};
use crate::verb::{Verb, arguments};
use crate::{help, out};

pub const TIMEOUT: Flag = Flag::new(
    "timeout",
    Kind::Duration,
    "10s",
    "time to wait to obtain a file lock on db file, 0 to block indefinitely",
);
pub const WRITE_OUT: Flag =
    Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)").short('w');

/// How long to wait for what a running process holds.
pub fn patience(matches: &ArgMatches) -> Option<Duration> {
    Some(TIMEOUT.duration(matches).to_std()).filter(|patience| !patience.is_zero())
}

/// The arguments as paths.
pub fn paths(matches: &ArgMatches) -> Vec<PathBuf> {
    use std::os::unix::ffi::OsStringExt;
    arguments(matches).into_iter().map(|path| PathBuf::from(std::ffi::OsString::from_vec(path))).collect()
}

/// The command line is wrong: says so, with the usage.
pub fn misused(program: &Program, path: &[&'static Verb], text: &str) -> Failure {
    out::complain(format_args!("Error: {text}\n{}", help::usage(program, path)));
    Failure::new(Exit::Error, text)
}

/// Refuses a command line without flags that must be there.
pub fn require(program: &Program, path: &[&'static Verb], matches: &ArgMatches, flags: &[Flag]) -> Result<()> {
    let missing = flags.iter().filter(|flag| !flag.is_given(matches)).map(|flag| format!("{:?}", flag.name));
    let missing: Vec<String> = missing.collect();
    match missing.as_slice() {
        [] => Ok(()),
        _ => Err(misused(program, path, &format!("required flag(s) {} not set", missing.join(", ")))),
    }
}

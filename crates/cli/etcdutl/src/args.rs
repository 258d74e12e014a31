//! Global flags of etcdutl, and checks of the arguments of its commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::spec::{CommandSpec, arguments};
use cmdline::{help, out};

pub const TIMEOUT: Flag = Flag::new(
    "timeout",
    Kind::Duration,
    "10s",
    "time to wait to obtain a file lock on db file, 0 to block indefinitely",
);
pub const WRITE_OUT: Flag =
    Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)").short('w');

/// How long to wait for a locked file or directory.
pub fn lock_timeout(matches: &ArgMatches) -> Option<Duration> {
    Some(TIMEOUT.duration(matches).to_std()).filter(|lock_timeout| !lock_timeout.is_zero())
}

/// The value of a flag as a path. `None` if it is empty.
pub fn optional_path(flag: &Flag, matches: &ArgMatches) -> Option<PathBuf> {
    Some(flag.value(matches)).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// The arguments as paths.
pub fn paths(matches: &ArgMatches) -> Vec<PathBuf> {
    use std::os::unix::ffi::OsStringExt;
    arguments(matches).into_iter().map(|path| PathBuf::from(std::ffi::OsString::from_vec(path))).collect()
}

/// Prints an error with the usage, and returns the failure.
pub fn usage_error(program: &Program, path: &[&'static CommandSpec], text: &str) -> Failure {
    out::error_line(format_args!("Error: {text}\n{}", help::usage(program, path)));
    Failure::new(Exit::Error, text)
}

/// Fails if a required flag is missing.
pub fn require(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches, flags: &[Flag]) -> Result<()> {
    let missing = flags.iter().filter(|flag| !flag.is_given(matches)).map(|flag| format!("{:?}", flag.name));
    let missing: Vec<String> = missing.collect();
    match missing.as_slice() {
        [] => Ok(()),
        _ => Err(usage_error(program, path, &format!("required flag(s) {} not set", missing.join(", ")))),
    }
}

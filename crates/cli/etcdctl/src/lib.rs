//! etcdctl: a command line client for etcd, version 3.7.
//!
//! Everything visible to scripts matches etcd's etcdctl: commands, flags, environment variables, output formats, error
//! messages and exit codes. The crate `cmdline` parses the command line, a module in `cmd` checks the arguments and
//! calls the cluster, and a module in `print` formats the resulting `Answer`. No code exits the process; [`main`]
//! returns the exit code.
//!
//! With `ETCDCTL_API=2`, `v2` has the commands of API version 2, and `route` decides which version runs a line.
//!
//! Only the program is public. The commands that moved to etcdutl in 3.6 call that crate.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod advice;
mod certificate;
mod cmd;
mod discovery;
mod folder;
mod global;
mod password;
mod print;
mod process;
mod reporter;
mod route;
mod secure;
mod surveyor;
#[cfg(test)]
mod tests;
mod v2;
mod words;

use std::ffi::OsString;
use std::process::ExitCode;

use cmdline::dispatch::{block_on, dispatch, is_called_as, report};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;

use self::cmd::ETCDCTL;
use self::route::{Route, route};

/// Whether this process was started as `etcdctl`, for example through a link to the `etcd` binary.
pub fn is_called() -> bool {
    is_called_as("etcdctl")
}

/// Runs the command line of this process and returns the exit code.
pub fn main() -> ExitCode {
    let line: Vec<OsString> = std::env::args_os().skip(1).collect();
    cmd::archive::report_usage_error(&ETCDCTL, &line);
    let (result, hint) = match route(&line, v2::variables::is_selected()) {
        Route::V3 { hint } => (run_v3(), hint),
        Route::V3Only(reason) => (fall_back(&reason), None),
        Route::V2 { parsed, hint } => (block_on(v2::run(parsed)), hint),
        Route::Either(line) => (run_either(line), None),
        Route::Refused(text) => (Err(Failure::new(Exit::Error, text)), None),
    };
    let code = report(result);
    hint.iter().for_each(|hint| out::warning(hint));
    code
}

/// The program with all its commands, for man pages.
pub fn manual() -> serde_json::Value {
    let description = "Reads and changes the keys of a cluster, and administers it. Each of the options below can also \
                       be given as an environment variable: ETCDCTL_ and its name in capitals, with _ for -. \
                       ETCDCTL_API=2 selects the commands of API version 2; with it, --help lists them.";
    cmdline::manual::program(&ETCDCTL, "command line client for Quorate and etcd", Some(description))
}

fn run_v3() -> Result<()> {
    dispatch(&ETCDCTL, |path, matches| block_on(cmd::run_and_explain(path, matches)))
}

/// Runs a line that both versions accept. The server decides which one.
fn run_either(line: v2::line::Line) -> Result<()> {
    match block_on(async { Ok(v2::probe::why_unavailable(&line).await) })? {
        Some(reason) => fall_back(&reason),
        None => block_on(v2::run(v2::line::Parsed::Run(line))),
    }
}

fn fall_back(reason: &str) -> Result<()> {
    out::warning(&format!("using API version 3 despite ETCDCTL_API=2: {reason}"));
    run_v3()
}

//! etcdctl: a command line client for etcd, version 3.7.
//!
//! Everything visible to scripts matches etcd's etcdctl: commands, flags, environment variables, output formats, error
//! messages and exit codes. `cli` parses the command line, a module in `cmd` checks the arguments and calls the
//! cluster, and a module in `print` formats the resulting [`print::Answer`]. No code exits the process; [`main`]
//! returns the exit code.
//!
//! With `ETCDCTL_API=2`, `v2` has the commands of API version 2, and `route` decides which version runs a line.
//!
//! [`utl`] is a second program, etcdutl. It shares the parser, the help and the exit codes.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod advice;
mod archive_flags;
mod cancellation;
mod cli;
mod cmd;
pub mod commands;
mod discovery;
mod dispatch;
mod fail;
mod flag;
mod global;
mod help;
mod log;
mod manual;
mod misread;
mod out;
mod password;
mod print;
mod process;
mod progress;
mod reporter;
mod route;
mod secure;
mod spec;
mod surveyor;
mod text;
pub mod utl;
mod v2;
mod words;

use std::ffi::OsString;
use std::process::ExitCode;

use cmd::ETCDCTL;
use dispatch::{block_on, dispatch, is_called_as, report};
use fail::{Exit, Failure, Result};
pub use manual::manuals;
use route::{Route, route};
use syntax::go;

/// Whether this process was started as `etcdctl`, for example through a link to the `etcd` binary.
pub fn is_called() -> bool {
    is_called_as("etcdctl")
}

/// Runs the command line of this process and returns the exit code.
pub fn main() -> ExitCode {
    let line: Vec<OsString> = std::env::args_os().skip(1).collect();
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

//! etcdctl: a command line client for etcd, version 3.7.
//!
//! Everything visible to scripts matches etcd's etcdctl: commands, flags, environment variables, output formats, error
//! messages and exit codes. `cli` parses the command line, a module in `cmd` checks the arguments and calls the
//! cluster, and a module in `print` formats the resulting [`print::Answer`]. No code exits the process; [`main`]
//! returns the exit code.
//!
//! [`utl`] is a second program, etcdutl. It shares the parser, the help and the exit codes.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cli;
mod cmd;
mod dispatch;
mod fail;
mod flag;
mod global;
mod help;
mod log;
mod misread;
mod out;
mod password;
mod print;
mod process;
mod secure;
mod spec;
mod text;
pub mod utl;
mod words;

use std::process::ExitCode;

use cmd::ETCDCTL;
use dispatch::{dispatch, is_called_as, report};
use syntax::go;

/// Whether this process was started as `etcdctl`, for example through a link to the `etcd` binary.
pub fn is_called() -> bool {
    is_called_as("etcdctl")
}

/// Runs the command line of this process and returns the exit code.
pub fn main() -> ExitCode {
    report(dispatch(&ETCDCTL, |path, matches| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(cmd::run(path, matches));
        // A thread may still be blocked reading standard input.
        runtime.shutdown_background();
        result
    }))
}

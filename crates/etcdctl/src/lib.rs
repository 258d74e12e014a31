//! etcdctl: a command line client for etcd, version 3.7.
//!
//! Everything scripts can see is etcdctl's own: commands, flags, environment,
//! output in each format, texts of errors, exit codes. A command goes one way:
//! `cli` finds out what is meant, a file in `cmd` checks the arguments and asks
//! the cluster, and what it learned is an [`print::Answer`] that a file in
//! `print` writes in the format wished for. Only [`main`] decides how the process ends.
//!
//! Commands of etcdctl that do not work yet have a name here and say so.
//!
//! [`utl`] is another program, etcdutl. It shares the parser, the help and the ways to end.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cli;
mod cmd;
mod dispatch;
mod fail;
mod flag;
mod global;
mod go;
mod help;
mod log;
mod out;
mod password;
mod print;
mod secure;
pub mod utl;
mod verb;

use std::process::ExitCode;

use cmd::ETCDCTL;
use dispatch::{end, is_called_as, serve};

/// Whether this process was started by the name `etcdctl`, as through a link to a program that holds others too.
pub fn is_called() -> bool {
    is_called_as("etcdctl")
}

/// Does what the command line of this process asks for; returns how the process ends.
pub fn main() -> ExitCode {
    end(serve(&ETCDCTL, |path, matches| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(cmd::run(path, matches));
        // A thread may still wait for a line of input that nobody needs.
        runtime.shutdown_background();
        result
    }))
}

//! `etcd gateway start` and `etcd grpc-proxy start`: their flags and their process. The crate `proxy` does the work.

mod common;
mod gateway;
mod grpc_proxy;
mod security;

use crate::limits;
use crate::serve::exit_on_panic;
use crate::signals::Signals;
use clap::ArgMatches;
use cmdline::cli::{Group, Program};
use cmdline::dispatch;
use cmdline::spec::CommandSpec;
use std::process::ExitCode;
use telemetry::logging::{self, Level, Settings};

const COMMANDS: [CommandSpec; 2] = [gateway::COMMAND, grpc_proxy::COMMAND];

static ETCD: Program = Program {
    name: "etcd",
    about: "",
    groups: &[Group { title: "", commands: &COMMANDS }],
    global: &[],
    lists_global: None,
    repeats_errors: true,
};

/// Whether the first argument of this process names a proxy.
pub fn is_called() -> bool {
    std::env::args_os().nth(1).is_some_and(|first| COMMANDS.iter().any(|command| first == command.name()))
}

/// Runs a proxy until it receives a signal.
pub fn main() -> ExitCode {
    dispatch::main(&ETCD, |path, matches| {
        if let Err(reason) = run(path, matches) {
            // A direct write would overtake the queued lines, and block if nobody reads stderr.
            logging::plain(&format!("Error: {reason}"));
            logging::flush();
            std::process::exit(1);
        }
        Ok(())
    })
}

fn run(path: &[&CommandSpec], matches: &ArgMatches) -> Result<(), String> {
    let is_gateway = path[0].name() == gateway::COMMAND.name();
    let level = if !is_gateway && grpc_proxy::DEBUG.is_on(matches) { Level::Debug } else { Level::Info };
    logging::install(Settings { level, ..Settings::default() });
    exit_on_panic();
    limits::raise_open_files();
    os::trim_heap_periodically().map_err(|error| format!("cannot start a thread: {error}"))?;
    // The gRPC proxy serves its clients on the edge threads.
    let mut runtime = if is_gateway {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        tokio::runtime::Builder::new_current_thread()
    };
    let runtime = runtime.enable_all().build().map_err(|error| format!("cannot start the async runtime: {error}"))?;
    let ended = runtime.block_on(async {
        let signals = Signals::listen().map_err(|error| error.to_string())?;
        if is_gateway { gateway::run(matches, signals).await } else { grpc_proxy::run(matches, signals).await }
    });
    runtime.shutdown_background();
    crate::exit::exit_by_signal(ended?);
    Ok(())
}

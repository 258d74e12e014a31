//! The commands of API version 2, as in etcdctl 3.4. They use the HTTP API below `/v2`.
//!
//! `line` parses the command line, `settings` turns it into a [`cluster::Cluster`], and `keys`, `watch`, `members` and
//! `health` run the commands. Nothing here reads or writes keys through API version 3.

pub mod cluster;
pub mod commands;
pub mod error;
mod health;
mod help;
pub mod http;
mod keys;
pub mod line;
mod members;
mod print;
pub mod probe;
pub mod reply;
mod settings;
pub mod variables;
mod watch;

use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use tokio::signal::unix::{SignalKind, signal};

use self::error::refusal;
use self::line::{Line, Parsed};

/// Prints help or runs the command.
pub async fn run(parsed: Parsed) -> Result<()> {
    match parsed {
        Parsed::Run(line) => command(&line).await,
        Parsed::Help(path) => out::write(help::help(&path).as_bytes()),
        Parsed::Version => out::line(&format!("etcdctl version: {}\nAPI version: 2", syntax::version::SERVER)),
        Parsed::UnknownCommand(word) => Err(refusal(format!("No help topic for '{word}'")).exiting(Exit::InvalidInput)),
        Parsed::UsageError(path, text) => {
            let mark = if path.is_empty() { '.' } else { ':' };
            out::write(format!("Incorrect Usage{mark} {text}\n\n{}", help::help(&path)).as_bytes())?;
            Err(refusal(text))
        }
    }
}

async fn command(line: &Line) -> Result<()> {
    let names: Vec<&str> = line.path.iter().map(|spec| spec.name()).collect();
    let format = line.text(&commands::OUTPUT);
    if !["simple", "extended", "json"].contains(&format.as_str()) {
        return Err(refusal(format!("Unsupported output format: {format}")));
    }

    match names.as_slice() {
        ["backup"] => Err(Failure::new(Exit::Error, etcdutl::NO_BACKUP)),
        ["cluster-health"] if line.is_on(&commands::FOREVER) => until_interrupted(health::run(line)).await,
        ["cluster-health"] => health::run(line).await,
        ["watch"] => until_interrupted(watch::watch(line)).await,
        ["exec-watch"] => until_interrupted(watch::exec_watch(line)).await,
        ["member", "list"] => members::list(line).await,
        ["member", "add"] => members::add(line).await,
        ["member", "remove"] => members::remove(line).await,
        ["member", "update"] => members::update(line).await,
        [name] => keys::run(name, line).await,
        _ => unreachable!("no handler for command: {names:?}"),
    }
}

/// SIGINT ends the command with success.
async fn until_interrupted(command: impl Future<Output = Result<()>>) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        result = command => result,
        _ = interrupt.recv() => Ok(()),
    }
}

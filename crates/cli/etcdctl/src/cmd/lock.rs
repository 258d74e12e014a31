//! `lock`: holds a lock while a program runs, or until a signal arrives.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::pin::pin;
use std::process::Stdio;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::spec::{CommandSpec, arguments};
use quorate_client::Waiter;
use tokio::process::Command;

use super::waiter::{Signals, enqueue, leave, lost, or_expired};
use crate::global::Session;
use crate::print::Answer;
use crate::process::{ended, not_started};

const TTL: Flag = Flag::new("ttl", Kind::Int, "10", "timeout for session");
/// Replaces a TTL that is not positive. This is the default of Go's sessions, not of the flag.
const DEFAULT_SESSION_TTL: i64 = 60;
const AFTER_SUCCESS: &str = "the command has succeeded, but the release of its lock has failed";
const EXPIRED: &str = "mutex: session is expired";

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("lock <lockname> [exec-command arg1 arg2 ...]", "Acquires a named lock").flags(&[TTL]);

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let Some((name, program)) = arguments.split_first() else {
        return Err(Failure::arguments("lock takes a lock name argument and an optional command to execute"));
    };
    let ttl = Some(TTL.number(matches)).filter(|&ttl| ttl > 0).unwrap_or(DEFAULT_SESSION_TTL);
    let session = Session::open(matches).await?;
    let mut signals = Signals::listen()?;
    let waiter = signals.or(or_expired(EXPIRED, enqueue(&session.client, name, ttl, b""))).await?;
    let held = hold(&session, &mut signals, &waiter, program).await;
    // If both fail, the first error is more useful than the error from releasing the lock.
    let left = leave(waiter, &mut signals).await;
    held.and(left.map_err(|failure| if program.is_empty() { failure } else { failure.because(AFTER_SUCCESS) }))
}

async fn hold(session: &Session, signals: &mut Signals, waiter: &Waiter, program: &[Vec<u8>]) -> Result<()> {
    let turn = signals.or(or_expired(EXPIRED, waiter.turn())).await?;
    if !program.is_empty() {
        // As in Go's mutex, this is the revision of the response that granted the lock.
        let later = turn.own.header.map_or(0, |header| header.revision);
        let revision = if turn.waited { later } else { waiter.revision() };
        return execute(signals, waiter, revision, program).await;
    }
    session.style.show(&Answer::Get(turn.own))?;
    tokio::select! {
        () = signals.next() => Ok(()),
        () = lost(waiter) => Err(Failure::new(Exit::Error, "session expired")),
    }
}

/// Runs the program with the key and revision in its environment, and passes on its exit code.
///
/// As in etcdctl, neither a signal to this process nor the loss of the lock stops the program.
async fn execute(signals: &mut Signals, waiter: &Waiter, revision: i64, program: &[Vec<u8>]) -> Result<()> {
    let word = |word: &Vec<u8>| OsStr::from_bytes(word).to_owned();
    let started = Command::new(word(&program[0]))
        .args(program[1..].iter().map(word))
        .stdin(Stdio::null())
        .env("ETCD_LOCK_KEY", OsStr::from_bytes(waiter.key()))
        .env("ETCD_LOCK_REV", revision.to_string())
        .spawn();
    let mut child = started.map_err(|error| Failure::new(Exit::Error, not_started(&program[0], &error)))?;
    let (mut loss, mut is_lost) = (pin!(lost(waiter)), false);
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            () = signals.next() => {}
            () = &mut loss, if !is_lost => is_lost = true,
        }
    };
    if status.success() {
        return Ok(());
    }
    let code = status.code().map_or(u8::MAX, |code| code as u8);
    Err(Failure::new(Exit::Program(code), ended(status)))
}

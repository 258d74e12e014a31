//! `elect`: campaigns in an election, or observes its leader.

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::log;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::RangeResponse;
use quorate_client::{ErrorKind, Waiter};

use super::waiter::{Signals, enqueue, leave, lost, or_expired};
use crate::global::Session;
use crate::print::Answer;

const LISTEN: Flag = Flag::switch("listen", "observation mode").short('l');
/// The TTL of a candidate's lease, in seconds.
const TTL: i64 = 60;
const EXPIRED: &str = "elect: session expired";

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("elect <election-name> [proposal]", "Observes and participates in leader election")
        .flags(&[LISTEN]);

/// Runs the command until it receives a signal.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let listen = LISTEN.is_on(matches);
    match arguments.as_slice() {
        [name] if listen => observe(&Session::open(matches).await?, name).await,
        [_] => Err(Failure::arguments("no proposal argument but -l not set")),
        [_, _] if listen => Err(Failure::arguments("proposal given but -l is set")),
        [name, proposal] => campaign(&Session::open(matches).await?, name, proposal).await,
        _ => Err(Failure::arguments("elect takes one election name argument and an optional proposal argument")),
    }
}

async fn campaign(session: &Session, name: &[u8], proposal: &[u8]) -> Result<()> {
    let mut signals = Signals::listen()?;
    let waiter = signals.or(or_expired(EXPIRED, enqueue(&session.client, name, TTL, proposal))).await?;
    let led = lead(session, &mut signals, &waiter).await;
    let left = leave(waiter, &mut signals).await;
    led.and(left)
}

async fn lead(session: &Session, signals: &mut Signals, waiter: &Waiter) -> Result<()> {
    let turn = signals.or(or_expired(EXPIRED, waiter.turn())).await?;
    session.style.show(&Answer::Get(turn.own))?;
    tokio::select! {
        () = signals.next() => Ok(()),
        () = lost(waiter) => Err(Failure::new(Exit::Error, EXPIRED)),
    }
}

async fn observe(session: &Session, name: &[u8]) -> Result<()> {
    let mut signals = Signals::listen()?;
    tokio::select! {
        followed = follow(session, name) => followed,
        () = signals.next() => Ok(()),
    }
}

/// Prints each leader and its proposals indefinitely.
async fn follow(session: &Session, name: &[u8]) -> Result<()> {
    let mut observer = session.client.election(name).observe();
    loop {
        let kvs = vec![observer.recv().await.map_err(unreadable)?];
        let leader = RangeResponse { header: Some(observer.header()), kvs, ..RangeResponse::default() };
        session.style.show(&Answer::Get(leader))?;
    }
}

/// As in etcd's etcdctl, a missing permission appears only in the log.
fn unreadable(error: quorate_client::Error) -> Failure {
    if error.kind() != ErrorKind::PermissionDenied {
        return error.into();
    }
    log::line("warn", "cannot read the election", &[("error", &error.to_string())]);
    Failure::new(Exit::Error, "elect: observer lost")
}

//! `elect`: campaigns in an election, or observes its leader.

use clap::ArgMatches;
use client::Code;
use proto::etcdserverpb::{RangeResponse, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;

use super::queue::{Signals, Waiter, first, prefix_of};
use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::global::Session;
use crate::log;
use crate::print::Answer;
use crate::spec::{CommandSpec, arguments};

const LISTEN: Flag = Flag::switch("listen", "observation mode").short('l');
/// The TTL of a candidate's lease, in seconds.
const TTL: i64 = 60;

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
    let mut waiter = signals.or(Waiter::enqueue(&session.client, name, TTL, proposal)).await?;
    let led = lead(session, &mut signals, &mut waiter).await;
    let left = waiter.leave(&mut signals).await;
    led.and(left)
}

async fn lead(session: &Session, signals: &mut Signals, waiter: &mut Waiter) -> Result<()> {
    let expired = || Failure::new(Exit::Error, "elect: session expired");
    let turn = signals.or(waiter.turn()).await?.ok_or_else(expired)?;
    session.style.show(&Answer::Get(turn.own))?;
    tokio::select! {
        () = signals.next() => Ok(()),
        () = waiter.lost() => Err(expired()),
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
    loop {
        let found = first(&session.client, name).await.map_err(unreadable)?;
        let header = found.header.unwrap_or_default();
        let leader = match found.kvs.into_iter().next() {
            Some(kv) => RangeResponse { header: Some(header), kvs: vec![kv], ..RangeResponse::default() },
            None => match first_after(session, name, header.revision).await? {
                Some(leader) => leader,
                None => continue,
            },
        };
        follow_leader(session, leader).await?;
    }
}

/// Waits for the first candidate. Returns `None` if a compaction cancels the watch.
async fn first_after(session: &Session, name: &[u8], revision: i64) -> Result<Option<RangeResponse>> {
    let prefix = prefix_of(name);
    let mut watcher = session.client.watch(WatchCreateRequest {
        range_end: client::range::prefix_end(&prefix),
        key: prefix.into(),
        start_revision: revision,
        ..WatchCreateRequest::default()
    });
    loop {
        let response = watcher.next().await?.ok_or_else(observer_lost)?;
        if response.canceled {
            return Ok(None);
        }
        let put = response.events.into_iter().find(|event| event.r#type() == EventType::Put);
        if let Some(kv) = put.and_then(|event| event.kv) {
            let header = response.header.map(|header| at(header, kv.mod_revision));
            return Ok(Some(RangeResponse { header, kvs: vec![kv], ..RangeResponse::default() }));
        }
    }
}

/// Prints a leader's proposals until its key is deleted.
async fn follow_leader(session: &Session, leader: RangeResponse) -> Result<()> {
    let (key, revision) = {
        let kv: &KeyValue = &leader.kvs[0];
        (kv.key.clone(), leader.header.as_ref().map_or(0, |header| header.revision))
    };
    session.style.show(&Answer::Get(leader))?;
    let create = WatchCreateRequest { key, start_revision: revision + 1, ..WatchCreateRequest::default() };
    let mut watcher = session.client.watch(create);
    loop {
        let response = watcher.next().await?.ok_or_else(observer_lost)?;
        if response.canceled {
            return Ok(());
        }
        for event in response.events {
            if event.r#type() == EventType::Delete {
                return Ok(());
            }
            let kvs = event.kv.into_iter().collect();
            session.style.show(&Answer::Get(RangeResponse {
                header: response.header,
                kvs,
                ..RangeResponse::default()
            }))?;
        }
    }
}

fn at(header: proto::etcdserverpb::ResponseHeader, revision: i64) -> proto::etcdserverpb::ResponseHeader {
    proto::etcdserverpb::ResponseHeader { revision, ..header }
}

/// As in etcd's etcdctl, a missing permission appears only in the log.
fn unreadable(error: client::Error) -> Failure {
    if error.code() != Some(Code::PermissionDenied) {
        return error.into();
    }
    log::line("warn", "cannot read the election", &[("error", &error.to_string())]);
    observer_lost()
}

fn observer_lost() -> Failure {
    Failure::new(Exit::Error, "elect: observer lost")
}

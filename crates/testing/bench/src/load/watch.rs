//! The watch load: puts to one key that has many watchers. Each event that a watcher receives counts as one reply.
//!
//! ```text
//!   writer ──put──▶ server ──events──▶ streams, each with its watchers
//!      ▲                                  │
//!      └── all watchers received the put ◀┘
//! ```
//!
//! A put is in flight until the last watcher has received its event. One wrong event ends the load, because later
//! events cannot be checked.

mod checker;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, WatchResponse};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::blocking::{call, on_this_thread};
use super::endpoint::Endpoint;
use super::wire::{STREAM_TAG, TIMEOUT, Wire};
use super::workload::{Load, Outcome};
use crate::grpc;
use crate::histogram::Histogram;
use crate::keyspace::Keyspace;
use crate::request::Kind;
use checker::{Checker, KEY};

/// The number of watchers that share a stream, as the watchers of one client do.
pub const WATCHERS_PER_STREAM: usize = 100;

/// The state that the writer and the streams share.
struct Shared {
    keyspace: Rc<Keyspace>,
    checker: RefCell<Checker>,
    /// Notified when all watchers have received another put.
    progress: Notify,
    begin: Instant,
    end: Option<Instant>,
    latencies: RefCell<Histogram>,
    events: Cell<u64>,
    last: Cell<Instant>,
}

/// One stream, with the number of events that each of its watchers has received.
struct WatchStream {
    wire: Wire,
    watchers: BTreeMap<i64, usize>,
}

/// The connection that writes.
struct Writer {
    wire: Wire,
    /// Puts that may still be sent, and how many may be in flight.
    left: u64,
    in_flight: usize,
    body: Vec<u8>,
}

/// Runs the load. Streams are assigned to the endpoints round-robin, and puts go to the first endpoint.
///
/// # Errors
/// As for other loads, and when a watcher receives a wrong event.
pub fn run(endpoints: &[Endpoint], keyspace: &Rc<Keyspace>, load: &Load) -> Result<Outcome> {
    // A linearizable range ensures that each member has applied all earlier writes.
    let mut before = None;
    for endpoint in endpoints {
        let request = RangeRequest { key: keyspace.key(KEY), ..Default::default() };
        before = Some(call::<RangeResponse>(endpoint, Kind::Range.path(), &request)?);
    }
    let before = before.context("the load has no endpoint")?;
    let version = before.kvs.first().map_or(0, |found| found.version);
    let revision = before.header.context("a reply without a header")?.revision;
    on_this_thread(async {
        let mut watch_streams = Vec::new();
        for endpoint in endpoints.iter().cycle().take(load.connections) {
            watch_streams.push(WatchStream::open(endpoint, keyspace).await?);
        }
        let wire = Wire::open(&endpoints[0], Kind::Put.path()).await?;
        let now = Instant::now();
        let (begin, end, left) = load.extent.from(now);
        let shared = Rc::new(Shared {
            keyspace: Rc::clone(keyspace),
            checker: RefCell::new(Checker::new(load.connections * WATCHERS_PER_STREAM, version, revision)),
            progress: Notify::new(),
            begin,
            end,
            latencies: RefCell::new(Histogram::new()),
            events: Cell::new(0),
            last: Cell::new(now),
        });
        let mut streams = JoinSet::new();
        for watch_stream in watch_streams {
            streams.spawn_local(watch_stream.listen(Rc::clone(&shared)));
        }
        let writer = Writer { wire, left, in_flight: load.in_flight, body: Vec::new() };
        tokio::select! {
            written = writer.write(&shared) => written?,
            ended = streams.join_next() => ended.context("a load without streams")?.context("a stream's task failed")??,
        }
        shared.checker.borrow().check_end().map_err(|reason| anyhow!(reason))?;
        Ok(Outcome {
            seconds: (end.unwrap_or(shared.last.get()) - begin).as_secs_f64(),
            latencies: shared.latencies.replace(Histogram::new()),
            answered: shared.events.get(),
            failures: BTreeMap::new(),
            longest: Duration::ZERO,
        })
    })
}

impl WatchStream {
    /// Opens a stream and creates its watchers.
    async fn open(endpoint: &Endpoint, keyspace: &Keyspace) -> Result<Self> {
        let mut wire = Wire::open(endpoint, Kind::Watch.path()).await?;
        let stream = wire.connection.open(STREAM_TAG)?;
        let mut body = Vec::new();
        Kind::Watch.encode(keyspace, KEY, &mut body);
        let mut watchers = BTreeMap::new();
        for _ in 0..WATCHERS_PER_STREAM {
            wire.connection.send(stream, &body);
        }
        let mut error = None;
        while watchers.len() < WATCHERS_PER_STREAM {
            wire.flush()?;
            timeout(TIMEOUT, wire.read()).await.context("timed out creating the watchers")??;
            wire.receive(|_, reply| {
                let created = reply.and_then(|body| {
                    Kind::Watch.check(keyspace, KEY, 0, body)?;
                    match watchers.insert(grpc::message::<WatchResponse>(body)?.watch_id, 0) {
                        None => Ok(()),
                        Some(_) => Err("two watchers of one stream have the same id".to_owned()),
                    }
                });
                error = error.take().or(created.err());
            })?;
            if let Some(reason) = error {
                bail!(reason);
            }
        }
        Ok(Self { wire, watchers })
    }

    /// Receives events until an error occurs.
    async fn listen(mut self, shared: Rc<Shared>) -> Result<()> {
        loop {
            self.wire.read().await?;
            self.wire.flush()?;
            let now = Instant::now();
            let is_measured = now >= shared.begin && shared.end.is_none_or(|end| now < end);
            let (mut error, watchers) = (None, &mut self.watchers);
            let (mut checker, mut latencies) = (shared.checker.borrow_mut(), shared.latencies.borrow_mut());
            let (completed, mut events) = (checker.completed(), 0);
            self.wire.receive(|_, reply| {
                let checked = reply.and_then(|body| {
                    checker.check_response(&shared.keyspace, watchers, &grpc::message(body)?, |sent| {
                        events += 1;
                        if is_measured {
                            latencies.record(now - sent);
                        }
                    })
                });
                error = error.take().or(checked.err());
            })?;
            if let Some(reason) = error {
                bail!("a watch: {reason}");
            }
            shared.events.set(shared.events.get() + events);
            shared.last.set(now);
            if checker.completed() > completed {
                shared.progress.notify_one();
            }
        }
    }
}

impl Writer {
    /// Sends puts until the load has ended and all watchers have received all events.
    async fn write(mut self, shared: &Shared) -> Result<()> {
        loop {
            self.send(shared)?;
            self.wire.flush()?;
            let (sent, completed) = (shared.checker.borrow().sent(), shared.checker.borrow().completed());
            if completed == sent && self.wire.connection.in_flight() == 0 {
                return Ok(());
            }
            let woken = async {
                tokio::select! {
                    read = self.wire.read() => read,
                    () = shared.progress.notified() => Ok(()),
                }
            };
            let woken = timeout(TIMEOUT, woken).await;
            woken.with_context(|| format!("timed out: {completed} of {sent} puts reached all watchers"))??;
            self.take_replies(shared)?;
        }
    }

    /// Queues puts until the in-flight limit is reached.
    fn send(&mut self, shared: &Shared) -> Result<()> {
        let now = Instant::now();
        let mut checker = shared.checker.borrow_mut();
        let is_over = shared.end.is_some_and(|end| now >= end);
        while !is_over && self.left > 0 && checker.sent() - checker.completed() < self.in_flight {
            let number = checker.sent();
            let (key, value) = (shared.keyspace.key(KEY), shared.keyspace.value(number));
            grpc::frame(&PutRequest { key, value, ..Default::default() }, &mut self.body);
            if !self.wire.connection.http2.can_open() {
                break;
            }
            checker.send(now);
            self.wire.connection.request(number as u32, &self.body)?;
            self.left -= 1;
        }
        Ok(())
    }

    fn take_replies(&mut self, shared: &Shared) -> Result<()> {
        let mut checker = shared.checker.borrow_mut();
        let mut error = None;
        self.wire.receive(|tag, reply| {
            let number = tag as usize;
            let answered = reply.and_then(|body| {
                let revision = Kind::Put.check(&shared.keyspace, KEY, checker.floor(number), body)?;
                checker.record_reply(number, revision);
                Ok(())
            });
            error = error.take().or(answered.err());
        })?;
        error.map_or(Ok(()), |reason| Err(anyhow!("a put to the watched key: {reason}")))
    }
}

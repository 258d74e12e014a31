//! Drives connections against a server and counts.
//!
//! Everything runs on one thread: with two cores shared by all, a second thread
//! of the load would only take turns with the servers. Each connection keeps a
//! fixed number of requests in flight and owns its counts; what they share is
//! one [`Run`], of cells. Requests of a kind that has a stream go on one stream
//! per connection and are answered in their order. The clock is read twice per batch of replies, not per
//! reply: a latency is from the write of its batch to the read of another.

mod blocking;
mod encrypted;
pub mod endpoint;
mod watch;
mod wire;
mod workload;

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use tokio::time::{Instant, timeout};

use crate::histogram::Histogram;
use crate::keyspace::{Chance, Keyspace};
use crate::request::Kind;
use blocking::on_this_thread;
use endpoint::Endpoint;
use wire::{PATIENCE, STREAM_TAG, Wire};

pub use blocking::call;
pub use workload::{Extent, Load, Outcome};

/// How often somebody looks whether replies still come.
const LOOK: Duration = Duration::from_secs(1);

/// Different words of failure that are kept apart; the rest are only counted.
const FAILURES_MAX: usize = 20;

/// What the connections of one load share.
struct Run {
    kind: Kind,
    keyspace: Rc<Keyspace>,
    /// Replies before this are not counted.
    begin: Instant,
    /// Replies after this neither, and no request is sent.
    end: Option<Instant>,
    /// With an end by number: how many requests are still to be sent.
    left: Cell<u64>,
    /// The highest revision in any reply.
    highest: Cell<i64>,
    /// When the last reply came.
    last: Cell<Instant>,
}

/// A request in flight.
#[derive(Clone, Copy)]
struct Ticket {
    number: usize,
    floor: i64,
    sent: Instant,
}

/// What one connection counted.
struct Tally {
    latencies: Histogram,
    answered: u64,
    failures: BTreeMap<String, u64>,
    longest: Duration,
}

/// One connection: socket, protocol, counts.
struct Line {
    wire: Wire,
    /// The stream on which all requests go, if their kind has one.
    stream: Option<u32>,
    /// Tags of the requests on it, in their order.
    asked: VecDeque<u32>,
    tickets: Vec<Ticket>,
    /// Tags that are not in flight.
    free: Vec<u32>,
    /// The body of the request that is sent next, when it had no room yet.
    next: Option<usize>,
    body: Vec<u8>,
    chance: Chance,
    tally: Tally,
}

/// Runs a load over these endpoints, connections in turn.
///
/// # Errors
/// When a server cannot be reached, ends a connection, breaks HTTP/2 or stops
/// answering. Failed requests are no error here: they are in the outcome.
pub fn run(endpoints: &[Endpoint], keyspace: &Rc<Keyspace>, load: &Load) -> Result<Outcome> {
    ensure!(!endpoints.is_empty() && load.connections > 0 && load.in_flight > 0, "a load of nothing");
    if load.kind == Kind::Watch {
        return watch::run(endpoints, keyspace, load);
    }
    on_this_thread(async {
        let mut lines = Vec::new();
        for (index, endpoint) in endpoints.iter().cycle().take(load.connections).enumerate() {
            lines.push(Line::open(endpoint, load.kind, load.in_flight, index as u64).await?);
        }
        let now = Instant::now();
        let (begin, end, left) = load.extent.from(now);
        let (left, highest, last) = (Cell::new(left), Cell::new(0), Cell::new(now));
        let run = Rc::new(Run { kind: load.kind, keyspace: Rc::clone(keyspace), begin, end, left, highest, last });
        let tasks: Vec<_> =
            lines.into_iter().map(|line| tokio::task::spawn_local(line.drive(Rc::clone(&run)))).collect();

        let mut outcome = Outcome {
            seconds: 0.0,
            latencies: Histogram::new(),
            answered: 0,
            failures: BTreeMap::new(),
            longest: Duration::ZERO,
        };
        for mut task in tasks {
            let joined = loop {
                match timeout(LOOK, &mut task).await {
                    Ok(joined) => break joined,
                    Err(_) => ensure!(run.last.get().elapsed() < PATIENCE, "no reply for {PATIENCE:?}"),
                }
            };
            let tally = joined.context("a connection's task was lost")??;
            outcome.latencies.merge(&tally.latencies);
            outcome.answered += tally.answered;
            outcome.longest = outcome.longest.max(tally.longest);
            for (words, count) in tally.failures {
                *outcome.failures.entry(words).or_default() += count;
            }
        }
        outcome.seconds = (run.end.unwrap_or(run.last.get()) - run.begin).as_secs_f64();
        Ok(outcome)
    })
}

impl Line {
    async fn open(endpoint: &Endpoint, kind: Kind, in_flight: usize, seed: u64) -> Result<Self> {
        let mut wire = Wire::open(endpoint, kind.path()).await?;
        let stream = kind.has_stream().then(|| wire.connection.open(STREAM_TAG));
        let now = Instant::now();
        Ok(Self {
            wire,
            stream,
            asked: VecDeque::with_capacity(in_flight),
            tickets: vec![Ticket { number: 0, floor: 0, sent: now }; in_flight],
            free: (0..in_flight as u32).rev().collect(),
            next: None,
            body: Vec::new(),
            chance: Chance::new(seed),
            tally: Tally {
                latencies: Histogram::new(),
                answered: 0,
                failures: BTreeMap::new(),
                longest: Duration::ZERO,
            },
        })
    }

    async fn drive(mut self, run: Rc<Run>) -> Result<Tally> {
        loop {
            self.send(&run)?;
            self.wire.flush()?;
            if self.is_idle() && self.next.is_none() {
                return Ok(self.tally);
            }
            self.wire.read().await?;
            self.take_replies(&run)?;
        }
    }

    fn is_idle(&self) -> bool {
        self.free.len() == self.tickets.len()
    }

    /// Fills the outbox up to the number of requests in flight.
    fn send(&mut self, run: &Run) -> Result<()> {
        let now = Instant::now();
        while let Some(&tag) = self.free.last() {
            let Some(number) = self.next.take().or_else(|| run.next_key(now, &mut self.chance)) else { break };
            run.kind.encode(&run.keyspace, number, &mut self.body);
            let connection = &mut self.wire.connection;
            let has_room = match self.stream {
                Some(stream) => connection.has_room_on(stream, self.body.len())?,
                None => connection.has_room(self.body.len())?,
            };
            if !has_room {
                ensure!(!self.is_idle(), "the server allows no request at all");
                self.next = Some(number);
                break;
            }
            self.free.pop();
            self.tickets[tag as usize] = Ticket { number, floor: run.highest.get(), sent: now };
            match self.stream {
                Some(stream) => {
                    connection.send(stream, &self.body);
                    self.asked.push_back(tag);
                }
                None => connection.request(tag, &self.body),
            }
        }
        Ok(())
    }

    fn take_replies(&mut self, run: &Run) -> Result<()> {
        let now = Instant::now();
        let counts = now >= run.begin && run.end.is_none_or(|end| now < end);
        let (tickets, free, tally) = (&self.tickets, &mut self.free, &mut self.tally);
        let (asked, mut ended) = (&mut self.asked, None);
        self.wire.receive(|tag, reply| {
            let tag = match (tag, &reply) {
                (STREAM_TAG, Err(words)) => {
                    ended = Some(words.clone());
                    return;
                }
                (STREAM_TAG, Ok(_)) => match asked.pop_front() {
                    Some(tag) => tag,
                    None => return tally.fail("an answer to nothing".to_owned()),
                },
                (tag, _) => tag,
            };
            let ticket = tickets[tag as usize];
            free.push(tag);
            run.last.set(now);
            tally.longest = tally.longest.max(now - ticket.sent);
            let checked = reply.and_then(|body| run.kind.check(&run.keyspace, ticket.number, ticket.floor, body));
            match checked {
                Ok(revision) => {
                    run.highest.set(run.highest.get().max(revision));
                    tally.answered += 1;
                    if counts {
                        tally.latencies.record(now - ticket.sent);
                    }
                }
                Err(words) => tally.fail(words),
            }
        })?;
        ended.map_or(Ok(()), |words| Err(anyhow!("a stream ended under the load: {words}")))
    }
}

impl Run {
    /// The key of the next request, or nothing when the load is over.
    fn next_key(&self, now: Instant, chance: &mut Chance) -> Option<usize> {
        let Some(end) = self.end else {
            let left = self.left.get().checked_sub(1)?;
            self.left.set(left);
            return Some((left % self.keyspace.len() as u64) as usize);
        };
        (now < end).then(|| chance.below(self.keyspace.len()))
    }
}

impl Tally {
    fn fail(&mut self, words: String) {
        let known = self.failures.len() < FAILURES_MAX || self.failures.contains_key(&words);
        let words = if known { words } else { "other failures".to_owned() };
        *self.failures.entry(words).or_default() += 1;
    }
}

#[cfg(test)]
mod tests;

//! The load generator: sends requests on several connections and records the results.
//!
//! It runs on one thread, because on two shared cores a second thread would only compete with the servers. Each
//! connection keeps a fixed number of requests in flight and has its own counters. The connections share one [`Run`].
//! Streaming requests use one stream per connection, and their replies arrive in order. The clock is read per batch: a
//! latency is the time from writing the request's batch to reading the reply's batch.

mod blocking;
mod calls;
mod encrypted;
pub mod endpoint;
pub mod flood;
mod watch;
mod wire;
mod workload;

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use fastrand::Rng;
use tokio::time::{Instant, timeout};

use crate::histogram::Histogram;
use crate::keyspace::Keyspace;
use crate::request::Kind;
use endpoint::Endpoint;
use wire::TIMEOUT;

pub use blocking::{call, on_this_thread};
pub use wire::{STREAM_TAG, Wire};
pub use workload::{Extent, Load, Outcome};

/// How often the load checks that replies still arrive.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The limit on distinct error messages. Further ones are counted together.
const FAILURES_MAX: usize = 20;

/// The state that the connections of one load share.
struct Run {
    kind: Kind,
    keyspace: Rc<Keyspace>,
    /// Replies before this are not counted.
    begin: Instant,
    /// After this time, no request is sent and no reply is counted.
    end: Option<Instant>,
    /// The requests still to be sent, if their number is fixed.
    left: Cell<u64>,
    /// The highest revision in any reply.
    highest: Cell<i64>,
    /// When the last reply came.
    last: Cell<Instant>,
}

/// A request in flight.
#[derive(Clone, Copy)]
struct Pending {
    number: usize,
    floor: i64,
    sent: Instant,
}

/// The counters of one connection.
struct Stats {
    latencies: Histogram,
    answered: u64,
    failures: BTreeMap<String, u64>,
    longest: Duration,
}

/// One connection, with its socket, protocol state and counters.
struct Worker {
    wire: Wire,
    /// The stream for all requests, if their kind is streaming.
    stream: Option<u32>,
    /// The tags of the requests in flight on that stream, oldest first.
    stream_tags: VecDeque<u32>,
    requests: Vec<Pending>,
    /// Tags that are not in flight.
    free: Vec<u32>,
    /// The key number of a request that the server's limits have delayed.
    next: Option<usize>,
    body: Vec<u8>,
    rng: Rng,
    stats: Stats,
}

/// Runs a load. Connections are assigned to the endpoints round-robin.
///
/// # Errors
/// When a server is unreachable, closes a connection, violates HTTP/2 or stops responding. Failed requests are reported
/// in the outcome instead.
pub fn run(endpoints: &[Endpoint], keyspace: &Rc<Keyspace>, load: &Load) -> Result<Outcome> {
    ensure!(!endpoints.is_empty() && load.connections > 0 && load.in_flight > 0, "the load is empty");
    if load.kind == Kind::Watch {
        return watch::run(endpoints, keyspace, load);
    }
    on_this_thread(async {
        let mut workers = Vec::new();
        for (index, endpoint) in endpoints.iter().cycle().take(load.connections).enumerate() {
            workers.push(Worker::open(endpoint, load.kind, load.in_flight, index as u64).await?);
        }
        let now = Instant::now();
        let (begin, end, left) = load.extent.from(now);
        let (left, highest, last) = (Cell::new(left), Cell::new(0), Cell::new(now));
        let run = Rc::new(Run { kind: load.kind, keyspace: Rc::clone(keyspace), begin, end, left, highest, last });
        let tasks: Vec<_> =
            workers.into_iter().map(|worker| tokio::task::spawn_local(worker.drive(Rc::clone(&run)))).collect();

        let mut outcome = Outcome {
            seconds: 0.0,
            latencies: Histogram::new(),
            answered: 0,
            failures: BTreeMap::new(),
            longest: Duration::ZERO,
        };
        for mut task in tasks {
            let joined = loop {
                match timeout(PROGRESS_CHECK_INTERVAL, &mut task).await {
                    Ok(joined) => break joined,
                    Err(_) => ensure!(run.last.get().elapsed() < TIMEOUT, "no reply for {TIMEOUT:?}"),
                }
            };
            let stats = joined.context("a connection's task failed")??;
            outcome.latencies.merge(&stats.latencies);
            outcome.answered += stats.answered;
            outcome.longest = outcome.longest.max(stats.longest);
            for (reason, count) in stats.failures {
                *outcome.failures.entry(reason).or_default() += count;
            }
        }
        outcome.seconds = (run.end.unwrap_or(run.last.get()) - run.begin).as_secs_f64();
        Ok(outcome)
    })
}

impl Worker {
    async fn open(endpoint: &Endpoint, kind: Kind, in_flight: usize, seed: u64) -> Result<Self> {
        let mut wire = Wire::open(endpoint, kind.path()).await?;
        let stream = kind.has_stream().then(|| wire.connection.open(STREAM_TAG)).transpose()?;
        let now = Instant::now();
        Ok(Self {
            wire,
            stream,
            stream_tags: VecDeque::with_capacity(in_flight),
            requests: vec![Pending { number: 0, floor: 0, sent: now }; in_flight],
            free: (0..in_flight as u32).rev().collect(),
            next: None,
            body: Vec::new(),
            rng: Rng::with_seed(seed),
            stats: Stats {
                latencies: Histogram::new(),
                answered: 0,
                failures: BTreeMap::new(),
                longest: Duration::ZERO,
            },
        })
    }

    async fn drive(mut self, run: Rc<Run>) -> Result<Stats> {
        loop {
            self.send(&run)?;
            self.wire.flush()?;
            if self.is_idle() && self.next.is_none() {
                return Ok(self.stats);
            }
            self.wire.read().await?;
            self.take_replies(&run)?;
        }
    }

    fn is_idle(&self) -> bool {
        self.free.len() == self.requests.len()
    }

    /// Queues requests until the in-flight limit is reached.
    fn send(&mut self, run: &Run) -> Result<()> {
        let now = Instant::now();
        while let Some(&tag) = self.free.last() {
            let Some(number) = self.next.take().or_else(|| run.next_key(now, &mut self.rng)) else { break };
            run.kind.encode(&run.keyspace, number, &mut self.body);
            let connection = &mut self.wire.connection;
            if self.stream.is_none() && !connection.http2.can_open() {
                ensure!(!self.is_idle(), "the server allows no request at all");
                self.next = Some(number);
                break;
            }
            self.free.pop();
            self.requests[tag as usize] = Pending { number, floor: run.highest.get(), sent: now };
            match self.stream {
                Some(stream) => {
                    connection.send(stream, &self.body);
                    self.stream_tags.push_back(tag);
                }
                None => connection.request(tag, &self.body)?,
            }
        }
        Ok(())
    }

    fn take_replies(&mut self, run: &Run) -> Result<()> {
        let now = Instant::now();
        let is_measured = now >= run.begin && run.end.is_none_or(|end| now < end);
        let (requests, free, stats) = (&self.requests, &mut self.free, &mut self.stats);
        let (stream_tags, mut ended) = (&mut self.stream_tags, None);
        self.wire.receive(|tag, reply| {
            let tag = match (tag, &reply) {
                (STREAM_TAG, Err(reason)) => {
                    ended = Some(reason.clone());
                    return;
                }
                (STREAM_TAG, Ok(_)) => match stream_tags.pop_front() {
                    Some(tag) => tag,
                    None => return count_failure(&mut stats.failures, "a reply without a request".to_owned()),
                },
                (tag, _) => tag,
            };
            let request = requests[tag as usize];
            free.push(tag);
            run.last.set(now);
            stats.longest = stats.longest.max(now - request.sent);
            let checked = reply.and_then(|body| run.kind.check(&run.keyspace, request.number, request.floor, body));
            match checked {
                Ok(revision) => {
                    run.highest.set(run.highest.get().max(revision));
                    stats.answered += 1;
                    if is_measured {
                        stats.latencies.record(now - request.sent);
                    }
                }
                Err(reason) => count_failure(&mut stats.failures, reason),
            }
        })?;
        ended.map_or(Ok(()), |reason| Err(anyhow!("a stream ended under the load: {reason}")))
    }
}

impl Run {
    /// The key of the next request, or `None` when the load has ended.
    fn next_key(&self, now: Instant, rng: &mut Rng) -> Option<usize> {
        let Some(end) = self.end else {
            let left = self.left.get().checked_sub(1)?;
            self.left.set(left);
            return Some((left % self.keyspace.len() as u64) as usize);
        };
        (now < end).then(|| rng.usize(..self.keyspace.len()))
    }
}

/// Counts one failure under its error message.
pub fn count_failure(failures: &mut BTreeMap<String, u64>, reason: String) {
    let known = failures.len() < FAILURES_MAX || failures.contains_key(&reason);
    let reason = if known { reason } else { "other failures".to_owned() };
    *failures.entry(reason).or_default() += 1;
}

#[cfg(test)]
mod tests;

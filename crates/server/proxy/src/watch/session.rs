//! Runs a table: keeps its stream to a member open, and passes on requests and responses.
//!
//! The session never waits for a client, so it reads every response at once.

use super::queue::Queue;
use super::silence::{Action, Silence, probe};
use super::table::{StaleToken, StreamId, Table};
use crate::link::{Event, Link};
use crate::namespace::Namespace;
use crate::upstream::{NO_LEADER, Upstream, call, decode, encode, is_transient};
use bytes::Bytes;
use futures_util::FutureExt;
use grpc::{Code, Metadata, Status};
use proto::etcdserverpb::{WatchRequest, WatchResponse};
use proto::methods::path;
use quorate_client::internal::relay::Route;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The interval of [`Table::tick`].
const TICK: Duration = Duration::from_millis(100);
/// The pause after a failure grows by this much, up to a limit.
const PAUSE_STEP: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How long other members are tried before a lasting error, or the lack of a leader, ends the clients' streams.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(2);
/// Streams that require a leader end after this time without a member, so that their clients can try another proxy.
pub(super) const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The responses that are read before the queues are flushed, if they have arrived.
const RESPONSES_PER_FLUSH_MAX: usize = 16;
/// A longer `client-api-version` is not passed on.
const VERSION_BYTES_MAX: usize = 32;

pub(super) enum Command {
    Open(StreamId, Queue, fair::Flow),
    /// A request, and the token with which it was made.
    Request(StreamId, Box<WatchRequest>, Option<Bytes>),
    Resume(StreamId),
    Close(StreamId),
}

/// Clients resume after this status. They would not after `NO_LEADER`.
pub(super) fn unreachable() -> Status {
    Status::new(Code::Unavailable, "grpc-proxy: no member answers; watch again")
}

pub(super) struct Session {
    upstream: Arc<Upstream>,
    route: Route,
    namespace: Namespace,
    /// With the token of the latest request.
    metadata: Metadata,
    table: Table,
    link: Link,
    /// The token with which the link was opened.
    link_token: Option<Bytes>,
    /// The token of the stream that may replace a silent one.
    replacement_token: Option<Bytes>,
    silence: Silence,
    outage: Option<Outage>,
}

/// The failures since the latest response.
struct Outage {
    since: Instant,
    failures: u32,
    /// While all failures are lasting errors or report that there is no leader: the latest, and their duration.
    refusals: Option<(Instant, Duration)>,
}

impl Outage {
    fn new() -> Outage {
        Outage { since: Instant::now(), failures: 0, refusals: None }
    }

    /// Records a failure. Returns whether it ends the clients' streams.
    fn record(&mut self, status: &Status, now: Instant) -> bool {
        self.failures = self.failures.saturating_add(1);
        let is_refusal = !is_transient(status) || status.message() == NO_LEADER;
        // A longer gap was spent waiting for a member.
        let duration = self.refusals.map_or(Duration::ZERO, |(at, before)| before + (now - at).min(PAUSE_MAX));
        self.refusals = is_refusal.then_some((now, duration));
        is_refusal && duration >= FAILURE_TIMEOUT
    }
}

impl Session {
    pub fn new(upstream: Arc<Upstream>, route: Route, namespace: Namespace, first: &Metadata) -> Session {
        // The first client must not make the stream of all others invalid.
        let is_valid = |version: &Bytes| version.len() <= VERSION_BYTES_MAX && version.iter().all(u8::is_ascii_graphic);
        let client_api_version = first.client_api_version.clone().filter(is_valid);
        let (require_leader, resumes_watches) = (first.require_leader, true);
        let metadata = Metadata { require_leader, resumes_watches, client_api_version, ..Metadata::default() };
        Session {
            upstream,
            route,
            namespace,
            metadata,
            table: Table::default(),
            link: Link::default(),
            link_token: None,
            replacement_token: None,
            silence: Silence::default(),
            outage: None,
        }
    }

    /// Runs until the last stream has closed.
    pub async fn run(mut self, mut commands: UnboundedReceiver<Command>) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.connect();
            tokio::select! {
                command = commands.recv() => match command {
                    Some(command) => self.on_command(command),
                    None => return,
                },
                event = self.link.next(self.table.has_requests()) => {
                    self.on_event(event);
                    for _ in 1..RESPONSES_PER_FLUSH_MAX {
                        let Some(event) = self.link.next(self.table.has_requests()).now_or_never() else { break };
                        self.on_event(event);
                    }
                }
                _ = ticks.tick() => self.on_tick(),
            }
            self.table.flush();
            // A response that has arrived is read without a wait. The streams on this thread must run too.
            tokio::task::yield_now().await;
        }
    }

    /// Begins to open the link if it is needed. A member sends its headers only with a response, so the first request
    /// is part of the attempt.
    fn connect(&mut self) {
        if !self.link.is_closed() {
            return;
        }
        let Some(first) = self.table.restart() else {
            self.outage = None;
            return;
        };
        let failures = self.outage.as_ref().map_or(0, |outage| outage.failures);
        let pause = (PAUSE_STEP * failures.saturating_sub(1)).min(PAUSE_MAX);
        self.link.open(&self.upstream, self.route, call(path::WATCH, &self.metadata), encode(&first), pause);
        self.link_token = self.metadata.token.clone();
        self.silence.restart();
    }

    /// Begins to replace a silent stream. A member without a leader would answer, but send no events.
    ///
    /// If the new stream ends for lack of a leader, the next one has the metadata of the clients again.
    fn replace(&mut self, pause: Duration) {
        let call = call(path::WATCH, &Metadata { require_leader: true, ..self.metadata.clone() });
        self.link.open(&self.upstream, self.route, call, encode(&probe()), pause);
        self.replacement_token = self.metadata.token.clone();
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Open(stream, queue, flow) => self.table.open(stream, queue, flow),
            Command::Request(stream, request, token) => {
                // Only the token of a new watch has been checked.
                if self.table.request(stream, *request) {
                    self.metadata.token = token;
                }
            }
            Command::Resume(stream) => self.table.resume(stream),
            Command::Close(stream) => self.table.close(stream),
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Writable => {
                if let Some(request) = self.table.next_request() {
                    self.link.send(encode(&request));
                }
            }
            Event::Response(response) => match decode(response) {
                Ok(response) => self.on_response(response),
                Err(status) => self.on_failure(status),
            },
            // The probe has an answer. The feeds are created again on its stream.
            Event::Replaced(_) => {
                tracing::debug!("the watch stream to a silent member has been replaced");
                (self.outage, self.link_token) = (None, self.replacement_token.take());
                self.table.reset();
                self.silence.restart();
            }
            Event::NotReplaced(_) => self.replace(PAUSE_MAX),
            Event::Failed(status) => self.on_failure(status),
        }
    }

    fn on_failure(&mut self, status: Status) {
        tracing::debug!(error = %status, "the watch stream to a member has ended");
        self.link.close();
        if self.outage.get_or_insert_with(Outage::new).record(&status, Instant::now()) {
            self.table.end_all(&status);
        }
    }

    fn on_response(&mut self, mut response: WatchResponse) {
        self.outage = None;
        if !response.created && !response.canceled && response.events.is_empty() {
            self.silence.caught_up();
        }
        let kvs = response.events.iter_mut().flat_map(|event| event.kv.iter_mut().chain(&mut event.prev_kv));
        self.namespace.strip(kvs);
        if let Err(StaleToken) = self.table.receive(response, self.link_token != self.metadata.token) {
            self.link.close();
        }
    }

    fn on_tick(&mut self) {
        self.table.tick();
        if self.link.is_closed() {
            return;
        }
        let has_input = self.link.has_advanced();
        self.outage.take_if(|_| has_input);
        match self.silence.tick(has_input) {
            Some(Action::Probe) => self.table.probe(),
            Some(Action::Leave) => {
                self.outage.get_or_insert_with(Outage::new);
                if !self.link.is_opening() {
                    self.replace(Duration::ZERO);
                }
            }
            None => {}
        }
        let is_unreachable = self.outage.as_ref().is_some_and(|outage| outage.since.elapsed() >= UNREACHABLE_TIMEOUT);
        if is_unreachable && self.metadata.require_leader {
            self.table.end_all(&unreachable());
            self.link.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uninterrupted_refusals_end_the_streams() {
        let (mut outage, start) = (Outage::new(), Instant::now());
        let mut ends = |message: &'static str, step| {
            outage.record(&Status::new(Code::Unavailable, message), start + PAUSE_MAX * step)
        };
        assert_eq!([0, 10, 11, 12].map(|step| ends(NO_LEADER, step)), [false; 4]);
        assert!(!ends("connection error", 13));
        assert_eq!((14..30).find(|step| ends(NO_LEADER, *step)), Some(18));
    }
}

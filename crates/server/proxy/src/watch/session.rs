//! Runs a table: keeps its stream to a member open, and passes on requests and responses.
//!
//! The session never waits for a client, so it reads every response at once.

use super::queue::Queue;
use super::silence::{Action, Silence};
use super::table::{StaleToken, StreamId, Table};
use crate::namespace::Namespace;
use crate::upstream::{NO_LEADER, Upstream, call, decode, encode, is_transient, status};
use bytes::Bytes;
use client::relay::{Requests, Responses, Route};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use grpc::{Code, Metadata, Status};
use proto::etcdserverpb::{WatchRequest, WatchResponse};
use proto::methods::path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// The interval of [`Table::tick`].
const TICK: Duration = Duration::from_millis(100);
/// The pause after a failure grows by this much, up to a limit.
const PAUSE_STEP: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How long other members are tried before a lasting error, or the lack of a leader, ends the clients' streams.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(2);
/// Streams that require a leader end after this time without a member, so that their clients can try another proxy.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The responses that are read before the queues are flushed, if they have arrived.
const RESPONSES_PER_FLUSH_MAX: usize = 16;
/// A longer `client-api-version` is not passed on.
const VERSION_BYTES_MAX: usize = 32;

pub(super) enum Command {
    Open(StreamId, Queue),
    /// A request, and the token with which it was made.
    Request(StreamId, Box<WatchRequest>, Option<Bytes>),
    Resume(StreamId),
    Close(StreamId),
}

/// The stream to a member.
enum Link {
    Closed,
    Opening(BoxFuture<'static, client::Result<(Option<Requests>, Responses)>>),
    Open(Requests, Box<Responses>),
}

enum Event {
    Writable,
    Response(Bytes),
    Failed(Status),
}

impl Link {
    /// Cancel safe.
    async fn next(&mut self, has_requests: bool) -> Event {
        if let Link::Opening(opening) = self {
            match opening.await {
                Ok((requests, responses)) => {
                    *self = Link::Open(requests.expect("the stream has more requests"), Box::new(responses));
                }
                Err(error) => return Event::Failed(status(error)),
            }
        }
        let Link::Open(requests, responses) = self else { return std::future::pending().await };
        tokio::select! {
            biased;
            () = requests.ready(), if has_requests => Event::Writable,
            response = responses.next() => match response {
                Ok(Some(response)) => Event::Response(response),
                Ok(None) => Event::Failed(Status::new(Code::Unavailable, "the member has ended the stream")),
                Err(error) => Event::Failed(status(error)),
            },
        }
    }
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
    silence: Silence,
    outage: Option<Outage>,
}

/// The failures since the latest response.
struct Outage {
    since: Instant,
    failures: u32,
    /// The time of the first lasting error, or report that there is no leader.
    refused_at: Option<Instant>,
}

impl Session {
    pub fn new(upstream: Arc<Upstream>, route: Route, namespace: Namespace, first: &Metadata) -> Session {
        // The first client must not make the stream of all others invalid.
        let is_valid = |version: &Bytes| version.len() <= VERSION_BYTES_MAX && version.iter().all(u8::is_ascii_graphic);
        let client_api_version = first.client_api_version.clone().filter(is_valid);
        let metadata = Metadata { require_leader: first.require_leader, client_api_version, ..Metadata::default() };
        Session {
            upstream,
            route,
            namespace,
            metadata,
            table: Table::default(),
            link: Link::Closed,
            link_token: None,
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
        if !matches!(self.link, Link::Closed) {
            return;
        }
        let Some(first) = self.table.restart() else {
            self.outage = None;
            return;
        };
        let (upstream, route, call) = (self.upstream.clone(), self.route, call(path::WATCH, &self.metadata));
        let pause = (PAUSE_STEP * self.outage.as_ref().map_or(0, |outage| outage.failures - 1)).min(PAUSE_MAX);
        self.link = Link::Opening(Box::pin(async move {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            upstream.client().relay_stream_on(route, &call, encode(&first), true).await
        }));
        self.link_token = self.metadata.token.clone();
        self.silence.restart();
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Open(stream, queue) => self.table.open(stream, queue),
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
                if let (Link::Open(requests, _), Some(request)) = (&mut self.link, self.table.next_request()) {
                    requests.send(encode(&request));
                }
            }
            Event::Response(response) => match decode(response) {
                Ok(response) => self.on_response(response),
                Err(status) => self.on_failure(status),
            },
            Event::Failed(status) => self.on_failure(status),
        }
    }

    fn on_failure(&mut self, status: Status) {
        tracing::debug!(error = %status, "the watch stream to a member has ended");
        self.link = Link::Closed;
        let outage = self.outage.get_or_insert_with(|| Outage { since: Instant::now(), failures: 0, refused_at: None });
        outage.failures = outage.failures.saturating_add(1);
        let is_refusal = !is_transient(&status) || status.message() == NO_LEADER;
        if is_refusal && outage.refused_at.get_or_insert_with(Instant::now).elapsed() >= FAILURE_TIMEOUT {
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
            self.link = Link::Closed;
        }
    }

    fn on_tick(&mut self) {
        self.table.tick();
        let has_input = match &mut self.link {
            Link::Closed => return,
            Link::Opening(_) => false,
            Link::Open(_, responses) => responses.has_advanced(),
        };
        match self.silence.tick(has_input) {
            Some(Action::Probe) => self.table.probe(),
            Some(Action::Leave) => {
                if let Link::Open(_, responses) = std::mem::replace(&mut self.link, Link::Closed) {
                    responses.abandon();
                }
                self.on_failure(Status::new(Code::Unavailable, "the member does not answer"));
            }
            None => {}
        }
        let is_unreachable = self.outage.as_ref().is_some_and(|outage| outage.since.elapsed() >= UNREACHABLE_TIMEOUT);
        if is_unreachable && self.metadata.require_leader {
            // Clients resume after this status. They would not after `NO_LEADER`.
            self.table.end_all(&Status::new(Code::Unavailable, "grpc-proxy: no member answers; watch again"));
            self.link = Link::Closed;
        }
    }
}

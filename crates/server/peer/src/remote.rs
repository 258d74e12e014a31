//! The state for one peer: its URLs, its reachability and its send queues.
//!
//! ```text
//!            ┌── msgapp  queue ──▶ stream it dialled ─┐
//!   send ────┼── message queue ──▶ stream it dialled ─┼──▶ remote
//!            ├── pipeline queue ─▶ 4 POST workers ────┤
//!            └── snapshot ───────▶ one POST at a time ┘
//! ```
//!
//! Sending never blocks. Without a stream, a message uses the pipeline. If its queue is full, it is dropped and raft is
//! notified.

use member::core::Process;
use member::ids::{MemberId, Term};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use raft::{Message, MessageKind};
use tokio::task::AbortHandle;

use super::frame::StreamKind;
use super::local::Local;
use super::outbox::{Inbox, Outbox, Refused, STREAM_QUEUE_MAX, queue};
use super::stats::{LinkStats, RoundTrips};
use net::http_client::Connection;
use syntax::Version;
use telemetry::logging::throttle::Throttle;

/// The length of the pipeline's queue at which it accepts only proposals (etcd's capacity). Raft repeats most other
/// messages, but the client of a lost proposal waits for its timeout. A follower has no stream for a moment after each
/// start.
const PIPELINE_QUEUE_MAX: usize = 64;

/// The minimum time between two log lines about refusals with the same peer and reason.
pub(super) const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The limit on idle connections to one peer.
const IDLE_CONNECTIONS_MAX: usize = 8;

/// The counters of one peer, for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// Bytes of messages sent.
    pub sent_bytes: Arc<AtomicU64>,
    /// Bytes received on streams.
    pub received_bytes: AtomicU64,
    /// Appends queued for the peer.
    pub sent_appends: AtomicU64,
    /// Appends received on streams.
    pub received_appends: AtomicU64,
    /// Messages or snapshots that could not be sent.
    pub sent_failures: AtomicU64,
    /// Streams that were closed because of invalid data.
    pub received_failures: AtomicU64,
    /// The number of times the peer has become unreachable.
    pub disconnects: AtomicU64,
}

/// Another member, or an unknown sender that has provided its URLs.
pub(super) struct Remote {
    pub id: MemberId,
    urls: Mutex<Urls>,
    /// Queues of the streams that the remote has dialled.
    msgapp: Mutex<Option<Outbox>>,
    message: Mutex<Option<Outbox>>,
    /// Replaced streams stay open and idle. A member and its copy would otherwise take turns, and each miss entries.
    replaced: Mutex<Vec<Outbox>>,
    /// When the last such stream ended, or else when this link was created.
    pub detached_at: Mutex<Instant>,
    pipeline: Outbox,
    active: Mutex<Active>,
    /// Rate-limits the log lines about requests that the peer has refused.
    refusals: Mutex<Throttle>,
    /// A snapshot is being sent to the peer.
    pub is_sending_snapshot: AtomicBool,
    /// The peer has passed [`overdue::check`](super::overdue::check).
    pub is_checked: AtomicBool,
    /// The peer's hash chain is not requested before this time.
    pub no_chain_until: Mutex<Option<Instant>>,
    /// Idle connections for requests.
    pub idle_connections: Mutex<Vec<Connection>>,
    pub counters: Counters,
    /// The peer has closed a stream, and the last attempt to open another has failed without a timeout.
    is_refusing: AtomicBool,
    /// The process at the other end of the last stream, or 0 if it is unknown.
    process: AtomicU64,
    /// Counts the responses to forwarded lease requests.
    pub lease_responses: AtomicU64,
    lacks_auth: AtomicBool,
    /// `None` until the peer has connected.
    runs_quorate: Mutex<Option<bool>>,
    /// The version with which the peer last connected.
    version: Mutex<Option<Version>>,
    /// The versions of members that the peer knew when this member last connected to it.
    reported_versions: Mutex<Vec<(MemberId, Version)>>,
    round_trips: Mutex<RoundTrips>,
    /// The peer's time in its latest response to a probe, and when that arrived.
    clock: Mutex<Option<(SystemTime, Instant)>>,
    stopped: AtomicBool,
    tasks: Mutex<Vec<AbortHandle>>,
}

struct Urls {
    all: Vec<String>,
    next: usize,
}

#[derive(Default)]
struct Active {
    since: Option<Instant>,
    /// When it became unreachable, unless it has never been reachable.
    lost: Option<Instant>,
    /// The error of the last attempt, while the peer is unreachable.
    last_error: Option<String>,
    is_tls_mismatch: bool,
}

/// Why a stream, a message or a snapshot did not reach a peer.
pub(super) trait LinkError: std::error::Error {
    /// Whether the certificates or the TLS settings of the two members do not fit together.
    fn is_tls_mismatch(&self) -> bool;
}

/// The result of sending a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Sent {
    Queued,
    /// The message was dropped, and raft must be notified.
    Lost,
}

impl Remote {
    /// The remote and the receiving end of its pipeline.
    pub fn new(id: MemberId, urls: Vec<String>) -> (Remote, Inbox) {
        let (pipeline, inbox) = queue(STREAM_QUEUE_MAX);
        let remote = Remote {
            id,
            urls: Mutex::new(Urls { all: urls, next: 0 }),
            replaced: Mutex::default(),
            msgapp: Mutex::new(None),
            message: Mutex::new(None),
            detached_at: Mutex::new(Instant::now()),
            pipeline,
            active: Mutex::new(Active::default()),
            refusals: Mutex::new(Throttle::new(REFUSAL_LOG_INTERVAL)),
            is_sending_snapshot: AtomicBool::new(false),
            is_checked: AtomicBool::new(false),
            no_chain_until: Mutex::new(None),
            idle_connections: Mutex::new(Vec::new()),
            counters: Counters::default(),
            is_refusing: AtomicBool::new(false),
            process: AtomicU64::new(0),
            lease_responses: AtomicU64::new(0),
            lacks_auth: AtomicBool::new(false),
            runs_quorate: Mutex::default(),
            version: Mutex::default(),
            reported_versions: Mutex::default(),
            round_trips: Mutex::default(),
            clock: Mutex::default(),
            stopped: AtomicBool::new(false),
            tasks: Mutex::new(Vec::new()),
        };
        (remote, inbox)
    }

    /// All URLs of the peer.
    pub fn urls(&self) -> Vec<String> {
        self.urls.lock().all.clone()
    }

    /// Whether the peer last connected as Quorate.
    pub fn runs_quorate(&self) -> bool {
        *self.runs_quorate.lock() == Some(true)
    }

    /// Whether the peer last connected as etcd.
    pub fn runs_etcd(&self) -> bool {
        *self.runs_quorate.lock() == Some(false)
    }

    pub fn set_runs_quorate(&self, runs_quorate: bool) {
        *self.runs_quorate.lock() = Some(runs_quorate);
    }

    /// Whether the peer last connected as a version of Quorate without authentication.
    pub fn lacks_auth(&self) -> bool {
        self.lacks_auth.load(Ordering::Relaxed)
    }

    pub fn set_lacks_auth(&self, lacks_auth: bool) {
        self.lacks_auth.store(lacks_auth, Ordering::Relaxed);
    }

    pub fn version(&self) -> Option<Version> {
        *self.version.lock()
    }

    pub fn set_version(&self, version: Option<Version>) {
        *self.version.lock() = version;
    }

    /// The version that the peer has reported for the member `id`.
    pub fn reported_version(&self, id: MemberId) -> Option<Version> {
        self.reported_versions.lock().iter().find(|(member, _)| *member == id).map(|(_, version)| *version)
    }

    pub fn set_reported_versions(&self, versions: Vec<(MemberId, Version)>) {
        *self.reported_versions.lock() = versions;
    }

    /// Records the round-trip time of a probe that has just succeeded, and the peer's time in its response.
    pub fn record_probe(&self, took: Duration, clock: Option<SystemTime>) {
        self.round_trips.lock().add(took);
        *self.clock.lock() = clock.map(|clock| (clock, Instant::now()));
    }

    pub fn forget_clock(&self) {
        *self.clock.lock() = None;
    }

    pub fn stats(&self) -> LinkStats {
        LinkStats {
            sent_appends: self.counters.sent_appends.load(Ordering::Relaxed),
            received_appends: self.counters.received_appends.load(Ordering::Relaxed),
            sent_failures: self.counters.sent_failures.load(Ordering::Relaxed),
            round_trips: *self.round_trips.lock(),
            // This member's own wall clock may have been set since the probe.
            clock: self.clock.lock().and_then(|(clock, at)| clock.checked_add(at.elapsed())),
        }
    }

    /// The current URL, as `http://host:port`. `None` if the peer has no URL.
    pub fn url(&self) -> Option<String> {
        let urls = self.urls.lock();
        urls.all.get(urls.next % urls.all.len().max(1)).cloned()
    }

    /// Switches to the next URL, if the failed `url` is still the current one.
    pub fn mark_url_failed(&self, url: &str) {
        let mut urls = self.urls.lock();
        let count = urls.all.len().max(1);
        if urls.all.get(urls.next % count).is_some_and(|current| current == url) {
            urls.next = (urls.next + 1) % count;
        }
    }

    pub fn set_urls(&self, all: Vec<String>) {
        let mut urls = self.urls.lock();
        if urls.all != all {
            *urls = Urls { all, next: 0 };
            self.idle_connections.lock().clear();
        }
    }

    /// Takes an idle connection to `url` out of the pool. If the request is cancelled, the connection is dropped with
    /// it and never reused.
    pub fn take_connection(&self, url: &str) -> Option<Connection> {
        let mut idle_connections = self.idle_connections.lock();
        idle_connections.retain(|connection| connection.is_open() && connection.url() == url);
        idle_connections.pop()
    }

    /// Returns a connection to the pool after its response was read.
    pub fn keep_connection(&self, connection: Connection) {
        let mut idle_connections = self.idle_connections.lock();
        if idle_connections.len() < IDLE_CONNECTIONS_MAX {
            idle_connections.push(connection);
        }
    }

    /// Creates the queue of a stream that the peer has just opened, replacing that of an earlier stream of this kind.
    /// `respects_bound_term` says whether the peer respects the term of [bound](is_bound) proposals.
    ///
    /// Nothing else keeps the sending end, so [`Remote::stop`] ends the stream. A learner never campaigns, and may learn
    /// of its removal only when it dials again.
    pub fn attach(&self, kind: StreamKind, respects_bound_term: bool) -> Inbox {
        let (mut outbox, inbox) = queue(STREAM_QUEUE_MAX);
        outbox.respects_bound_term = respects_bound_term;
        let earlier = self.slot(kind).lock().replace(outbox);
        let mut replaced = self.replaced.lock();
        replaced.extend(earlier);
        replaced.retain(|outbox| !outbox.is_closed());
        inbox
    }

    /// Removes the queue of a stream that has ended, unless a newer stream has replaced it.
    pub fn detach(&self, kind: StreamKind) {
        let mut slot = self.slot(kind).lock();
        if slot.take_if(|current| current.is_closed()).is_some() {
            *self.detached_at.lock() = Instant::now();
        }
    }

    /// Whether the remote has dialled this stream.
    pub fn has_stream(&self, kind: StreamKind) -> bool {
        self.slot(kind).lock().as_ref().is_some_and(|outbox| !outbox.is_closed())
    }

    /// Records whether the peer has refused to replace a stream that it had closed.
    pub fn set_refusing(&self, is_refusing: bool) {
        self.is_refusing.store(is_refusing, Ordering::SeqCst);
    }

    /// Reports the peer if its process seems to have exited. If only a proxy in front of it has exited, the streams
    /// that the peer has dialled stay open.
    pub fn report_if_down(&self, local: &dyn Local) {
        if self.is_refusing.load(Ordering::SeqCst) && !StreamKind::ALL.into_iter().any(|kind| self.has_stream(kind)) {
            local.down(self.id);
        }
    }

    /// Reports that a stream from `process` is open.
    pub fn report_up(&self, local: &dyn Local, process: Option<u64>) {
        let previous = self.process.load(Ordering::SeqCst);
        // The report comes first. Otherwise that of the other stream could overtake it, and claim the same process.
        local.up(self.id, if process == Some(previous) { Process::Same } else { Process::Other });
        self.process.store(process.unwrap_or(0), Ordering::SeqCst);
    }

    fn slot(&self, kind: StreamKind) -> &Mutex<Option<Outbox>> {
        match kind {
            StreamKind::MsgApp => &self.msgapp,
            StreamKind::Message => &self.message,
        }
    }

    /// Queues a message other than a snapshot, on a stream if possible and otherwise on the pipeline.
    pub fn send(&self, message: Message) -> Sent {
        assert_ne!(message.kind, MessageKind::Snap, "snapshots are sent separately");
        let order: &[StreamKind] = match message.kind {
            MessageKind::App => {
                self.counters.sent_appends.fetch_add(1, Ordering::Relaxed);
                &StreamKind::ALL
            }
            _ => &[StreamKind::Message],
        };
        let is_bound = is_bound(&message);
        let mut message = message;
        for kind in order {
            let outbox = self.slot(*kind).lock().clone();
            let Some(outbox) = outbox.filter(|outbox| !outbox.is_closed()) else { continue };
            if is_bound && !outbox.respects_bound_term {
                // The leader's process was replaced by one that would also append the proposal in a later term.
                return self.lost();
            }
            match outbox.send(message) {
                Ok(()) => return Sent::Queued,
                Err(Refused::Full) => return self.lost(),
                Err(Refused::Closed(back)) => message = *back,
            }
        }
        if message.kind != MessageKind::Prop && self.pipeline.waiting() >= PIPELINE_QUEUE_MAX {
            return self.lost();
        }
        match self.pipeline.send(message) {
            Ok(()) => Sent::Queued,
            Err(_) => self.lost(),
        }
    }

    fn lost(&self) -> Sent {
        self.counters.sent_failures.fetch_add(1, Ordering::Relaxed);
        Sent::Lost
    }

    /// Marks the peer as reachable.
    pub fn activate(&self) {
        let mut active = self.active.lock();
        if active.since.is_none() {
            *active = Active { since: Some(Instant::now()), ..Active::default() };
            tracing::info!("peer-id" = %self.id.hex(), "peer became active");
        }
    }

    /// Marks the peer as unreachable. Logs a warning only if it was reachable before.
    pub fn deactivate(&self, action: &str, error: &dyn LinkError) {
        let reason = error.to_string();
        let was_active = {
            let mut active = self.active.lock();
            let was_active = active.since.is_some();
            let lost = if was_active { Some(Instant::now()) } else { active.lost };

            let last_error = Some(reason.clone());
            *active = Active { since: None, lost, last_error, is_tls_mismatch: error.is_tls_mismatch() };
            was_active
        };

        let id = self.id.hex();
        if was_active {
            count(&self.counters.disconnects, 1);
            tracing::warn!("peer-id" = %id, action, error = reason, "peer became inactive (message send to peer failed)");
        } else {
            tracing::debug!("peer-id" = %id, action, error = reason, "peer deactivated again");
        }
    }

    /// Marks the peer as unreachable after a failed POST of a message, unless it has dialled its stream meanwhile. No
    /// later POST would then mark it as reachable again.
    pub fn fail_post(&self, error: &dyn LinkError) {
        if !self.has_stream(StreamKind::Message) {
            self.deactivate("post", error);
        }
    }

    /// Logs that the peer has refused this member. Rate-limited, because the request is retried ten times a second.
    /// Returns whether a line was written.
    pub fn log_refusal(&self, reason: &str) -> bool {
        let Some(suppressed) = self.refusals.lock().due(reason, Instant::now()) else { return false };
        let id = self.id.hex();
        tracing::warn!("remote-peer-id" = %id, error = reason, "suppressed-lines" = suppressed, "request sent was ignored by remote peer");
        true
    }

    pub fn active_since(&self) -> Option<Instant> {
        self.active.lock().since
    }

    pub fn lost_since(&self) -> Option<Instant> {
        self.active.lock().lost
    }

    /// The error of the last attempt, while the peer is unreachable.
    pub fn last_error(&self) -> Option<String> {
        self.active.lock().last_error.clone()
    }

    /// The same, if TLS caused it.
    pub fn tls_error(&self) -> Option<String> {
        let active = self.active.lock();
        if active.is_tls_mismatch { active.last_error.clone() } else { None }
    }

    pub fn add_task(&self, task: AbortHandle) {
        self.tasks.lock().push(task);
    }

    /// Aborts the peer's tasks and detaches its streams. Queued messages may be lost.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
        for task in self.tasks.lock().drain(..) {
            task.abort();
        }
        for kind in StreamKind::ALL {
            *self.slot(kind).lock() = None;
        }
        self.replaced.lock().clear();
        self.idle_connections.lock().clear();
    }
}

/// Whether this is a proposal that only the leader of one term may append.
pub(super) fn is_bound(message: &Message) -> bool {
    message.kind == MessageKind::Prop && message.log_term != Term(0)
}

/// Returns the callback that detaches a stream when the connection drops its body.
pub(super) fn on_stream_end(
    remote: Arc<Remote>,
    local: Arc<dyn Local>,
    kind: StreamKind,
) -> Box<dyn FnOnce() + Send + Sync> {
    Box::new(move || {
        remote.detach(kind);
        let id = remote.id.hex();
        match remote.stopped.load(Ordering::Relaxed) {
            // This member is shutting down or has removed the peer.
            true => {
                tracing::info!("stream-writer-type" = kind.title(), "remote-peer-id" = %id, "stopped TCP streaming connection with remote peer");
            }
            false => {
                tracing::warn!("stream-writer-type" = kind.title(), "remote-peer-id" = %id, "closed TCP streaming connection with remote peer");
            }
        }
        // Queued and in-flight messages may be lost, so raft must probe the peer again.
        local.unreachable(remote.id);
        remote.report_if_down(&*local);
    })
}

/// Increments a counter.
pub(super) fn count(counter: &AtomicU64, by: usize) {
    counter.fetch_add(by as u64, Ordering::Relaxed);
}

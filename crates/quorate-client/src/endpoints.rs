//! The endpoints of a client, and round-robin selection among them.
//!
//! Endpoints without a connection are dialled concurrently in the background. A call uses the first one that completes
//! the HTTP/2 handshake, so an endpoint that accepts connections but never responds delays no call. Later calls rotate
//! over the established connections. This module neither sends nor retries calls.
//!
//! ```text
//!           selected, backoff has elapsed            SETTINGS received
//!   down ───────────────────────────────▶ dialling ───────────────────▶ up
//!    ▲ ▲     dial failed, or timed out       │                          │
//!    │ └─────────────────────────────────────┘                          │
//!    └──────────────────────────────────────────────────────────────────┘
//!                   connection lost, or a call timed out
//! ```

pub(crate) mod slot;

use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tonic::Code;
use tonic::transport::Channel;

use crate::address::Address;
use crate::backoff::pause;
use crate::cause::{Cause, Reason};
use crate::config::{Config, Tls};
use crate::dial::{self, Dialer};
use crate::error::{ConfigError, Error, Result, Status, Trouble, connection_error, is_stream_refused, not_ready};
use crate::pool::Pool;

/// The ALPN names of HTTP/2, and of a client that a member without a quorum answers.
const HTTP_2: &[&str] = &["h2", tls::DIAGNOSIS];

/// The reason reported for an endpoint that did not respond before the deadline.
const NO_ANSWER: &str = "no answer in time";

/// All endpoints of a client.
#[derive(Debug)]
pub(crate) struct Endpoints {
    all: Vec<Arc<Target>>,
    next: AtomicUsize,
    /// Notified when a dial succeeds or fails.
    dial_done: Arc<Notify>,
    /// The share of each pool in the limit of open files.
    pool_size_max: OnceLock<usize>,
}

/// One endpoint with its connection.
#[derive(Debug)]
pub(crate) struct Target {
    /// The endpoint as configured.
    endpoint: String,
    dialer: Dialer,
    link: Mutex<Link>,
    /// The failure of the last attempt, if any.
    trouble: Mutex<Option<Trouble>>,
    /// Whether `trouble` is set. Lets a successful call skip the lock.
    has_trouble: AtomicBool,
}

#[derive(Debug)]
struct Link {
    state: State,
    /// The number of connections made so far. Identifies the current one.
    generation: u64,
    /// Failed dials: in total, and consecutive.
    failed: usize,
    failed_in_a_row: usize,
}

#[derive(Debug)]
enum State {
    Down { until: Instant },
    Dialling,
    Up(Channel, Pool),
}

/// A reference to one connection of an endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionRef<'a> {
    target: &'a Arc<Target>,
    generation: u64,
}

/// An owned [`ConnectionRef`], for streams that outlive a call.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionHandle {
    target: Arc<Target>,
    generation: u64,
}

impl Endpoints {
    pub(crate) fn new(config: &Config) -> Result<Self> {
        Self::served_by(config, None)
    }

    /// With a server, no connection leaves the process.
    pub(crate) fn served_by(config: &Config, server: Option<dial::Server>) -> Result<Self> {
        if config.endpoints.is_empty() {
            return Err(Error::Config(ConfigError::NoEndpoints));
        }
        if tokio::runtime::Handle::try_current().is_err() {
            return Err(Error::Config(ConfigError::NoRuntime));
        }
        let addresses = config.endpoints.iter().map(|endpoint| Address::of(endpoint));
        let addresses = addresses.collect::<Result<Vec<Address>>>()?;
        // In etcd's client, the first endpoint determines whether all endpoints use TLS. Here it does so only for
        // endpoints whose scheme leaves TLS unspecified.
        let by_default = addresses[0].is_tls.unwrap_or(config.tls.is_some());
        let is_tls = |address: &Address| address.is_tls.unwrap_or(by_default);
        // Unusable TLS files are an error even if no endpoint needs them.
        let tls = match &config.tls {
            Some(settings) => Some(dial::tls(settings, HTTP_2)?),
            None if addresses.iter().any(is_tls) => Some(dial::tls(&Tls::default(), HTTP_2)?),
            None => None,
        };
        let mut all = Vec::with_capacity(config.endpoints.len());
        for (endpoint, address) in config.endpoints.iter().zip(addresses) {
            let tls = if is_tls(&address) { tls.clone() } else { None };
            let mut dialer = Dialer::new(config, endpoint, address, tls)?;
            dialer.server = server.clone();

            let state = State::Down { until: Instant::now() };
            all.push(Arc::new(Target {
                endpoint: endpoint.clone(),
                dialer,
                link: Mutex::new(Link { state, generation: 0, failed: 0, failed_in_a_row: 0 }),
                trouble: Mutex::new(None),
                has_trouble: AtomicBool::new(false),
            }));
        }
        Ok(Self { all, next: AtomicUsize::new(0), dial_done: Arc::new(Notify::new()), pool_size_max: OnceLock::new() })
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Picks the next connection, skipping the endpoints in `refused`. If there is none, dials the candidates and
    /// waits.
    ///
    /// Fails once each candidate has failed its latest dial, and `dials_max` dials during this call.
    pub(crate) async fn pick(
        &self,
        dials_max: usize,
        refused: &[ConnectionRef<'_>],
    ) -> Result<(ConnectionRef<'_>, Channel)> {
        self.pick_with(dials_max, refused, |connection, channel, _, _| Some((connection, channel.clone()))).await
    }

    /// Offers the endpoints that are up to `select`, which may decline one only while its pool has a dial in progress
    /// or a failed one. If all pools have a failed one, they are offered again with `true`, as the last resort.
    async fn pick_with<'a, T>(
        &'a self,
        dials_max: usize,
        refused: &[ConnectionRef<'_>],
        select: impl Fn(ConnectionRef<'a>, &Channel, &mut Pool, bool) -> Option<T>,
    ) -> Result<T> {
        let count = self.all.len();
        let first = self.next.fetch_add(1, Ordering::Relaxed);
        let is_refused =
            |target: &Target| refused.iter().any(|connection| std::ptr::eq(connection.target.as_ref(), target));
        let candidates = || {
            let in_turn = (0..count).map(|step| &self.all[first.wrapping_add(step) % count]);
            in_turn.filter(|target| !is_refused(target))
        };
        let mut failed_before: Option<Vec<usize>> = None;
        let mut is_last_resort = false;
        loop {
            let dial_done = self.dial_done.notified();
            let mut soonest: Option<Instant> = None;
            let (mut failed, mut are_all_failing, mut are_pools_failing) = (Vec::new(), true, None);
            for target in candidates() {
                let mut link = target.link();
                let generation = link.generation;
                match &mut link.state {
                    State::Up(channel, pool) => {
                        if let Some(selected) =
                            select(ConnectionRef { target, generation }, channel, pool, is_last_resort)
                        {
                            return Ok(selected);
                        }
                        *are_pools_failing.get_or_insert(true) &= pool.failed_at.is_some();
                    }
                    State::Dialling => {}
                    State::Down { until } if *until > Instant::now() => {
                        soonest = Some(soonest.map_or(*until, |other| other.min(*until)));
                    }
                    State::Down { .. } => {
                        link.state = State::Dialling;
                        tokio::spawn(dial(target.clone(), self.dial_done.clone()));
                    }
                }
                failed.push(link.failed);
                are_all_failing &= link.failed_in_a_row > 0;
            }
            is_last_resort = are_pools_failing == Some(true);
            if is_last_resort {
                continue;
            }
            let before = failed_before.get_or_insert_with(|| failed.clone());
            if are_all_failing && failed.iter().zip(before).all(|(now, before)| *now - *before >= dials_max) {
                let last = candidates().find_map(|target| target.trouble().clone());
                return Err(last.map_or_else(Error::deadline, |trouble| {
                    unreachable(&trouble.endpoint, &trouble.reason, trouble.source)
                }));
            }
            match soonest {
                None => dial_done.await,
                Some(at) => tokio::select! {
                    () = dial_done => {}
                    () = sleep_until(at) => {}
                },
            }
        }
    }

    /// The endpoints whose last attempt failed.
    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        self.all.iter().filter_map(|target| target.trouble().clone()).collect()
    }

    pub(crate) fn connections_made(&self) -> usize {
        self.all.iter().map(|target| target.dialer.connections_made.load(Ordering::Relaxed)).sum()
    }

    pub(crate) fn is_any_up(&self) -> bool {
        self.all.iter().any(|target| matches!(target.link().state, State::Up(..)))
    }

    /// Records that a call timed out while waiting for a connection.
    pub(crate) fn all_timed_out(&self) {
        let dialling = |target: &&Arc<Target>| matches!(target.link().state, State::Dialling);
        self.all.iter().filter(dialling).for_each(|target| target.timed_out());
    }
}

/// Dials an endpoint and records the result.
async fn dial(target: Arc<Target>, dial_done: Arc<Notify>) {
    match target.dialer.dial().await {
        Ok((channel, streams_max)) => target.on_connected(channel, streams_max),
        Err(reason) => target.on_dial_failed(reason),
    }
    dial_done.notify_waiters();
}

/// The error of a call that could not connect or lost its connection.
pub(crate) fn unreachable(endpoint: &str, reason: &str, source: Cause) -> Error {
    let message = format!("connection error: {endpoint}: {reason}");
    Error::Status(Status { code: Code::Unavailable, message, source })
}

impl Target {
    fn on_connected(&self, channel: Channel, streams_max: usize) {
        {
            let mut link = self.link();
            link.state = State::Up(channel, Pool::new(streams_max));
            link.generation += 1;
            link.failed_in_a_row = 0;
        }
        self.clear_unanswered();
    }

    /// Records that the member was reached. An error response stays until it responds differently.
    fn clear_unanswered(&self) {
        self.change_trouble(|earlier| earlier.filter(|it| it.answered));
    }

    fn on_dial_failed(&self, reason: Reason) {
        // Record the reason first, because waiters read it as soon as they see the failure.
        self.record_failure(reason);
        let mut link = self.link();
        link.failed += 1;
        link.failed_in_a_row += 1;
        let until = Instant::now() + pause(link.failed_in_a_row);
        link.state = State::Down { until };
    }

    /// Releases a connection, unless it was already replaced. Calls in flight on it continue.
    fn disconnect(&self, generation: u64) {
        let mut link = self.link();
        if link.generation == generation && matches!(link.state, State::Up(..)) {
            link.state = State::Down { until: Instant::now() };
        }
    }

    /// Records a timeout. An earlier reason is more specific, so it is kept.
    fn timed_out(&self) {
        self.change_trouble(|earlier| earlier.or_else(|| Some(Trouble::unanswered(&self.endpoint, NO_ANSWER))));
    }

    fn clear_trouble(&self) {
        if self.has_trouble.load(Ordering::Relaxed) {
            self.change_trouble(|_| None);
        }
    }

    /// Records a failure of the socket or the connection.
    fn record_failure(&self, reason: Reason) {
        self.change_trouble(|_| {
            Some(Trouble { source: reason.cause, ..Trouble::unanswered(&self.endpoint, reason.text) })
        });
    }

    /// The flag changes under the lock, or concurrent calls could leave a trouble that no success clears.
    fn change_trouble(&self, change: impl FnOnce(Option<Trouble>) -> Option<Trouble>) {
        let mut trouble = self.trouble();
        *trouble = change(trouble.take());
        self.has_trouble.store(trouble.is_some(), Ordering::Relaxed);
    }

    fn trouble(&self) -> MutexGuard<'_, Option<Trouble>> {
        self.trouble.lock()
    }

    fn link(&self) -> MutexGuard<'_, Link> {
        self.link.lock()
    }
}

impl ConnectionRef<'_> {
    /// Records that an attempt got a response.
    pub(crate) fn answered(self) {
        self.target.clear_trouble();
    }

    /// Records a failed attempt and returns its error. A connection error gets the endpoint and the reason, which the
    /// transport's message omits. The connection is then released, unless only the stream was refused.
    pub(crate) fn failed(self, status: &tonic::Status, deadline: Option<Instant>) -> Error {
        let error = Error::from_transport(status, deadline);
        let broken = connection_error(status);
        let Error::Status(Status { code, .. }) = error else {
            match broken {
                Some(_) => self.timed_out(),
                // The member was reached, so only an earlier response can say more.
                None => self.target.change_trouble(|earlier| {
                    earlier
                        .filter(|it| it.answered)
                        .or_else(|| Some(Trouble::refused(&self.target.endpoint, status.message())))
                }),
            }
            return error;
        };
        let Some(mut reason) = broken else {
            match not_ready(status) {
                Some(reason) => self.refused(reason),
                // The member has not recovered, and another call may need its earlier response to explain a timeout.
                None if code == Code::Unavailable => self.target.clear_unanswered(),
                None => self.answered(),
            }
            return error;
        };
        let message = format!("connection error: {}: {reason}", self.target.endpoint);
        if is_stream_refused(status) {
            reason.push_str("; the member may be stalled, or have no leader");
        } else {
            self.target.disconnect(self.generation);
        }
        let source = Cause::of_status(status);
        self.target.record_failure(Reason { text: reason, cause: source.clone() });
        Error::Status(Status { code, message, source })
    }

    /// Records a temporary error response. It is kept until the member recovers, so that deadline errors can report it.
    pub(crate) fn refused(self, message: &str) {
        self.target.change_trouble(|_| Some(Trouble::refused(&self.target.endpoint, message)));
    }

    /// Records a timeout and releases the connection. The next attempt dials again.
    pub(crate) fn timed_out(self) {
        self.target.timed_out();
        self.target.disconnect(self.generation);
    }

    pub(crate) fn to_handle(self) -> ConnectionHandle {
        ConnectionHandle { target: self.target.clone(), generation: self.generation }
    }
}

impl ConnectionHandle {
    /// As [`ConnectionRef::timed_out`].
    pub(crate) fn timed_out(&self) {
        self.connection().timed_out();
    }

    /// Like [`ConnectionRef::failed`], without a deadline.
    pub(crate) fn failed(&self, status: &tonic::Status) -> Error {
        self.connection().failed(status, None)
    }

    /// Runs `work`, unless the connection has been released together with its pool.
    fn with_pool<T>(&self, work: impl FnOnce(&mut Pool) -> T) -> Option<T> {
        match &mut *self.target.link() {
            Link { state: State::Up(_, pool), generation, .. } if *generation == self.generation => Some(work(pool)),
            _ => None,
        }
    }

    fn connection(&self) -> ConnectionRef<'_> {
        ConnectionRef { target: &self.target, generation: self.generation }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_endpoints_and_a_runtime() {
        let none = Endpoints::new(&Config::to([""; 0])).unwrap_err();
        assert_eq!(none.to_string(), "etcdclient: no available endpoints");
        let outside = Endpoints::new(&Config::to(["h:1"])).unwrap_err();
        assert!(outside.to_string().contains("tokio runtime"));
    }
}

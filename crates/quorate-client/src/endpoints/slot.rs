//! Gives each relayed call a stream on a pooled connection, and dials these connections.
//!
//! The first connection of an endpoint shows that it is up, and carries the client's own calls. Relayed calls use a
//! part of it if no endpoint accepts a further connection.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use super::{ConnectionHandle, Endpoints};
use crate::error::{Error, Result, is_stream_reset};
use crate::pool::{Pooled, Route};

/// The pause after a failed dial.
const DIAL_PAUSE: Duration = Duration::from_secs(1);
/// The concurrent dials of a pool at which owners wait.
const DIALS_MAX: usize = 4;
/// A connection that has had no response for this long is released when a caller gives up.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(1);

/// One stream of a connection. It is free again when this is dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    endpoint: ConnectionHandle,
    connection: Arc<Pooled>,
    /// Counts a call on the first connection.
    spare: Option<OwnedSemaphorePermit>,
}

/// The connection on which a request was sent.
#[derive(Clone, Debug)]
pub struct Destination {
    endpoint: ConnectionHandle,
    /// Empty for the first connection. It may be the only one that the endpoint accepts, so only its pings end it.
    connection: Weak<Pooled>,
}

impl Endpoints {
    /// Like [`Endpoints::pick`], for a relayed call.
    pub(crate) async fn pick_slot(
        &self,
        dials_max: usize,
        route: Route,
        refused: &[&ConnectionHandle],
    ) -> Result<Slot> {
        let refused: Vec<_> = refused.iter().copied().map(ConnectionHandle::connection).collect();
        let size_max = *self.pool_size_max.get_or_init(|| (os::open_files_limit() / 8 / self.len()).max(1));
        loop {
            let dial_done = self.dial_done.notified();
            let picked = self.pick_with(dials_max, &refused, |endpoint, first, pool, is_last_resort| {
                pool.size_max = size_max;
                if let Some(connection) = pool.take(route) {
                    return Some((endpoint.to_handle(), connection, None));
                }
                let is_paused = pool.failed_at.is_some_and(|at| at.elapsed() < DIAL_PAUSE);
                let may_dial = !is_paused && (route.owner.is_none() || pool.dialling.len() < DIALS_MAX);
                if may_dial && !pool.dialling.contains(&route) {
                    pool.dialling.push(route);
                    tokio::spawn(dial(endpoint.to_handle(), route, self.dial_done.clone()));
                }
                is_last_resort
                    .then(|| (endpoint.to_handle(), Pooled::new(first.clone(), 1), Some(pool.spare(route.kind))))
            });
            let (endpoint, connection, spare) = picked.await?;
            let Some(spare) = spare else { return Ok(Slot { endpoint, connection, spare: None }) };
            tokio::select! {
                biased;
                permit = spare.acquire_owned() => return Ok(Slot { endpoint, connection, spare: permit.ok() }),
                () = dial_done => {}
                () = sleep(DIAL_PAUSE) => {}
            }
        }
    }
}

async fn dial(endpoint: ConnectionHandle, route: Route, dial_done: Arc<Notify>) {
    let target = &endpoint.target;
    let dialled = target.dialer.dial_pooled(route.kind.window_bytes()).await;
    match &dialled {
        Ok(_) => target.clear_trouble(),
        Err(reason) => target.record_failure(reason.clone()),
    }
    endpoint.with_pool(|pool| {
        pool.dialling.retain(|other| *other != route);
        pool.failed_at = dialled.is_err().then(Instant::now);
        if let Ok((channel, streams_max)) = dialled {
            pool.add(Pooled::new(channel, streams_max), route.kind);
        }
    });
    dial_done.notify_waiters();
}

impl Slot {
    pub(crate) fn channel(&self) -> Channel {
        self.connection.channel.clone()
    }

    pub(crate) fn into_endpoint(self) -> ConnectionHandle {
        self.endpoint
    }

    pub(crate) fn destination(&self) -> Destination {
        let connection = if self.spare.is_some() { Weak::new() } else { Arc::downgrade(&self.connection) };
        Destination { endpoint: self.endpoint.clone(), connection }
    }

    pub(crate) fn answered(&self) {
        *self.connection.answered_at() = Instant::now();
    }

    /// Records a failed attempt and returns its error. The reset of a stream releases no connection.
    pub(crate) fn failed(&self, status: &tonic::Status) -> Error {
        if is_stream_reset(status) { Error::from_transport(status, None) } else { self.endpoint.failed(status) }
    }

    /// Keeps later calls off the connection.
    pub(crate) fn isolate(&self) {
        self.endpoint.with_pool(|pool| pool.isolate(&self.connection));
    }
}

impl Destination {
    pub(crate) fn endpoint(&self) -> &ConnectionHandle {
        &self.endpoint
    }

    /// The owner under which all overdue requests of this connection share another one.
    pub(crate) fn owner_of_hedges(&self) -> u64 {
        self.connection.as_ptr().addr() as u64
    }

    /// Records that the caller has given up. A member that answers other calls is only busy. Otherwise the endpoint is
    /// dialled again, so a silent member gets no calls.
    pub(crate) fn abandoned(&self) {
        if self.retire_if_silent() {
            self.endpoint.timed_out();
        }
    }

    /// Like [`Destination::abandoned`], when a later attempt has been answered. It never releases the last endpoint.
    pub(crate) fn overtaken_by(&self, faster: &Destination) {
        let is_other = !Arc::ptr_eq(&self.endpoint.target, &faster.endpoint.target);
        if self.retire_if_silent() && is_other && faster.endpoint.with_pool(|_| ()).is_some() {
            self.endpoint.timed_out();
        }
    }

    /// Retires the connection if it is silent. Returns whether all connections of the endpoint are.
    fn retire_if_silent(&self) -> bool {
        let Some(connection) = self.connection.upgrade() else { return false };
        let is_silent = self.endpoint.with_pool(|pool| {
            if connection.answered_at().elapsed() >= SILENCE_MIN {
                pool.retire(&connection);
            }
            !pool.has_answered_within(SILENCE_MIN)
        });
        is_silent == Some(true)
    }
}

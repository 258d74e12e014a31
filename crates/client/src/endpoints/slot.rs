//! Gives each relayed call a stream on a pooled connection, and dials these connections.
//!
//! The first connection of an endpoint shows that it is up, and carries the client's own calls. Relayed calls use a
//! part of it if no endpoint accepts a further connection.

use std::sync::Arc;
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

impl Endpoints {
    /// Like [`Endpoints::pick`], for a relayed call.
    pub(crate) async fn pick_slot(&self, dials_max: usize, route: Route, refused: &[ConnectionHandle]) -> Result<Slot> {
        let refused: Vec<_> = refused.iter().map(ConnectionHandle::connection).collect();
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
        Err(reason) => *target.trouble() = Some(target.new_trouble(false, reason.clone())),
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

    /// Whether the call may have to wait for a stream.
    pub(crate) fn is_queued(&self) -> bool {
        self.connection.has_queue()
    }

    pub(crate) fn answered(&self) {
        *self.connection.answered_at() = Instant::now();
    }

    /// Records a failed attempt and returns its error. The reset of a stream releases no connection.
    pub(crate) fn failed(&self, status: &tonic::Status) -> Error {
        if is_stream_reset(status) { Error::from_transport(status, None) } else { self.endpoint.failed(status) }
    }

    /// Records that the caller has given up. A member that answers other calls is only busy. Otherwise the endpoint is
    /// dialled again, so a silent member gets no calls.
    pub(crate) fn abandoned(&self) {
        // The first connection may be the only one that the endpoint accepts. Its keep-alive pings detect a failure.
        if self.spare.is_some() {
            return;
        }
        let is_silent = self.endpoint.with_pool(|pool| {
            if self.connection.answered_at().elapsed() >= SILENCE_MIN {
                pool.retire(&self.connection);
            }
            !pool.has_answered_within(SILENCE_MIN)
        });
        if is_silent == Some(true) {
            self.endpoint.timed_out();
        }
    }

    /// Keeps later calls off the connection.
    pub(crate) fn isolate(&self) {
        self.endpoint.with_pool(|pool| pool.isolate(&self.connection));
    }
}

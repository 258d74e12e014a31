//! Gives each relayed call a stream on a pooled connection, and dials these connections.
//!
//! The first connection of an endpoint shows that it is up, and stays free for the client's own calls.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::transport::Channel;

use super::{ConnectionHandle, Endpoints};
use crate::error::{Error, Result, is_stream_reset};
use crate::pool::{Pooled, Route};

/// After a failed dial, calls that need a new connection use the first one for this long.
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
}

impl Endpoints {
    /// Like [`Endpoints::pick`], for a relayed call.
    pub(crate) async fn pick_slot(&self, dials_max: usize, route: Route) -> Result<Slot> {
        let size_max = *self.pool_size_max.get_or_init(|| (os::open_files_limit() / 8 / self.len()).max(1));
        self.pick_with(dials_max, &[], |endpoint, first, pool| {
            let is_failing = pool.failed_at.is_some_and(|at| at.elapsed() < DIAL_PAUSE);
            let connection = pool.take(route, size_max).or_else(|| is_failing.then(|| Pooled::new(first.clone(), 1)));
            let may_dial = route.owner.is_none() || pool.dialling.len() < DIALS_MAX;
            if connection.is_none() && may_dial && !pool.dialling.contains(&route) {
                pool.dialling.push(route);
                tokio::spawn(dial(endpoint.to_handle(), route, self.dial_done.clone()));
            }
            Some(Slot { connection: connection?, endpoint: endpoint.to_handle() })
        })
        .await
    }
}

async fn dial(endpoint: ConnectionHandle, route: Route, dial_done: Arc<Notify>) {
    let dialled = endpoint.target.dialer.dial_pooled(route.kind.window_bytes()).await;
    endpoint.with_pool(|pool| {
        pool.dialling.retain(|other| *other != route);
        match dialled {
            Ok((channel, streams_max)) => pool.add(Pooled::new(channel, streams_max), route.kind),
            Err(_) => pool.failed_at = Some(Instant::now()),
        }
    });
    dial_done.notify_waiters();
}

impl Slot {
    pub(crate) fn channel(&self) -> Channel {
        self.connection.channel.clone()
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
        let is_silent = self.endpoint.with_pool(|pool| {
            if self.connection.answered_at().elapsed() >= SILENCE_MIN {
                pool.remove(&self.connection);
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

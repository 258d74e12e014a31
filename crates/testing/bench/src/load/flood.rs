//! Loads that overload a server. Each runs until its future is dropped, and does not wait for outstanding replies.
//!
//! Refusals and lost connections are expected here. They are counted, and the load continues.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use futures_util::future::join_all;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use proto::methods::path;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::calls::Reply;
use super::count_failure;
use super::endpoint::Endpoint;
use super::wire::{STREAM_TAG, Wire};
use crate::grpc;

/// The pause before a lost connection is replaced.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// How long cancelled calls stay open, and the pause before the next ones.
const CANCEL_DELAY: Duration = Duration::from_millis(100);
const CANCEL_PAUSE: Duration = Duration::from_millis(900);

/// Unary requests of one method.
pub struct Requests<'a> {
    pub path: &'static str,
    /// Replaces the contents of the buffer by the request with this number.
    pub encode: &'a dyn Fn(usize, &mut Vec<u8>),
    /// Checks the body of a reply, and returns the number of operations that it counts as.
    pub check: &'a dyn Fn(&[u8]) -> Result<u64, String>,
}

/// The client that sends a flood, and its counters.
pub struct Flooder {
    endpoint: Endpoint,
    pub operations: Cell<u64>,
    /// The number of failures by error message.
    pub failures: RefCell<BTreeMap<String, u64>>,
}

impl Flooder {
    /// A client that has not connected yet.
    pub fn new(endpoint: Endpoint) -> Self {
        Self { endpoint, operations: Cell::new(0), failures: RefCell::default() }
    }

    /// Keeps `in_flight` requests open on each connection.
    pub async fn send(&self, requests: &Requests<'_>, connections: usize, in_flight: usize) {
        let work = async |wire: &mut Wire| {
            let mut next = 0;
            loop {
                top_up(wire, requests, in_flight, &mut next)?;
                self.receive(wire, requests).await?;
            }
        };
        self.on_connections(requests.path, connections, work).await;
    }

    /// Sends `count` requests once a second, and cancels them. Each cancellation counts as an operation.
    pub async fn cancel(&self, requests: &Requests<'_>, count: usize) {
        let receive = async |wire: &mut Wire| -> Result<()> {
            loop {
                self.receive(wire, requests).await?;
            }
        };
        let work = async |wire: &mut Wire| loop {
            top_up(wire, requests, count, &mut 0)?;
            timeout(CANCEL_DELAY, receive(wire)).await.unwrap_or(Ok(()))?;
            self.record(Ok(wire.connection.in_flight() as u64));
            wire.connection.cancel_all();
            timeout(CANCEL_PAUSE, receive(wire)).await.unwrap_or(Ok(()))?;
        };
        self.on_connections(requests.path, 1, work).await;
    }

    /// Creates `watches` on each connection, and reconnects after `events` events. Each counts as an operation.
    pub async fn watch(&self, watches: &dyn Fn() -> Vec<WatchCreateRequest>, connections: usize, events: u64) {
        let work = async |wire: &mut Wire| {
            let (stream, mut body, mut received) = (wire.connection.open(STREAM_TAG)?, Vec::new(), 0);
            for create in watches() {
                grpc::frame(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }, &mut body);
                wire.connection.send(stream, &body);
            }
            while received < events {
                let mut counted = Ok(0);
                let add = |reply: Reply<'_>| counted = counted.clone().and_then(|sum| Ok(sum + count_events(reply?)?));
                exchange(wire, add).await?;
                let count = counted.map_err(|reason: String| anyhow!(reason))?;
                self.record(Ok(count));
                received += count;
            }
            Ok(())
        };
        self.on_connections(path::WATCH, connections, work).await;
    }

    /// Runs `work` on each connection, and again on a new one whenever it ends.
    async fn on_connections(&self, path: &str, connections: usize, work: impl AsyncFn(&mut Wire) -> Result<()>) {
        let connection = async |_| -> () {
            loop {
                let result = async { work(&mut Wire::open(&self.endpoint, path).await?).await }.await;
                if let Err(error) = result {
                    self.record(Err(format!("{error:#}")));
                    sleep(RECONNECT_DELAY).await;
                }
            }
        };
        join_all((0..connections).map(connection)).await;
    }

    async fn receive(&self, wire: &mut Wire, requests: &Requests<'_>) -> Result<()> {
        exchange(wire, |reply| self.record(reply.and_then(requests.check))).await
    }

    fn record(&self, operations: Result<u64, String>) {
        match operations {
            Ok(count) => self.operations.set(self.operations.get() + count),
            Err(reason) => count_failure(&mut self.failures.borrow_mut(), reason),
        }
    }
}

/// Queues requests, numbered from `next`, until `in_flight` are open or the server allows no more.
fn top_up(wire: &mut Wire, requests: &Requests<'_>, in_flight: usize, next: &mut usize) -> Result<()> {
    let mut body = Vec::new();
    while wire.connection.in_flight() < in_flight && wire.connection.http2.can_open() {
        (requests.encode)(*next, &mut body);
        wire.connection.request(0, &body)?;
        *next += 1;
    }
    ensure!(wire.connection.in_flight() > 0, "the server allows no request at all");
    Ok(())
}

/// Writes and reads once. Cancel safe.
async fn exchange(wire: &mut Wire, mut on_reply: impl FnMut(Reply<'_>)) -> Result<()> {
    wire.flush()?;
    // All connections share a task, and a socket that is always readable would starve the others.
    yield_now().await;
    wire.read().await?;
    wire.receive(|_, reply| on_reply(reply))
}

fn count_events(body: &[u8]) -> Result<u64, String> {
    let response: WatchResponse = grpc::message(body)?;
    if response.canceled {
        return Err(format!("a watcher was canceled: {}", response.cancel_reason));
    }
    Ok(response.events.len() as u64)
}

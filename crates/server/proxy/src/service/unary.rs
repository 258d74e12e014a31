//! Relays a unary call within the budget of long responses.
//!
//! A response begins with its length. It is buffered if the budget allows, and is otherwise passed on in pieces. If
//! there is no memory for that either, a read is cancelled, and repeated in its turn. A write cannot be repeated, so it
//! reserves a small window before it is sent. A namespace changes the length of a response, which then waits for a buffer.

use super::Connection;
use crate::unread::{Cost, Reservation, SHORT_BYTES_MAX, deliver};
use crate::upstream::{call, decode, status};
use bytes::Bytes;
use client::relay::{Kind, Reply, Route, Unread};
use fair::{Flow, Limits, Scheduler};
use grpc::{Answer, Metadata, Status};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};
use proto::methods::path;
use std::sync::LazyLock;
use tokio::sync::SemaphorePermit;

/// The reads and writes of one connection that are at the members. etcd refuses all writes at a backlog of 5,000.
pub(super) const IN_FLIGHT_MAX: usize = 1024;
/// A longer response is buffered only for a namespace.
const BUFFERED_BYTES_MAX: usize = 32 << 20;

/// The writes whose responses may be long. Each can fill the window of [`Kind::Narrow`].
static WRITES: LazyLock<Scheduler> = LazyLock::new(|| {
    Scheduler::new(
        "proxy_writes",
        Limits { shared: IN_FLIGHT_MAX, reserve: 512, guarantee: 16, cheap: 1, ..Limits::default() },
    )
});

/// Why there is no buffered response.
enum Unbuffered {
    Failed(Status),
    Unread(Box<Unread>),
}

impl From<Status> for Unbuffered {
    fn from(status: Status) -> Unbuffered {
        Unbuffered::Failed(status)
    }
}

/// A call whose request is in the namespace already.
pub(super) struct Unary<'a> {
    pub connection: &'a Connection,
    pub flow: Flow,
    pub path: &'static str,
    pub metadata: &'a Metadata,
    pub message: Bytes,
}

impl Unary<'_> {
    pub async fn serve(&self) -> Result<Answer, Status> {
        let message = self.message.clone();
        let (writes, returns_keys) = match self.path {
            path::RANGE | path::LEASE_LEASES | path::LEASE_TIME_TO_LIVE | path::ELECTION_LEADER => (false, true),
            path::PUT => (true, decode(message).is_ok_and(|put: PutRequest| put.prev_kv)),
            path::DELETE_RANGE => (true, decode(message).is_ok_and(|delete: DeleteRangeRequest| delete.prev_kv)),
            path::TXN => decode(message).map_or((true, true), |txn| effects(&txn)),
            path::LOCK | path::ELECTION_CAMPAIGN => return self.short(Kind::Lasting).await,
            _ => return self.short(Kind::Brief).await,
        };
        let turn = self.connection.in_flight.acquire().await.expect("the semaphore is never closed");
        match (writes, returns_keys) {
            (_, false) => self.short(Kind::Brief).await,
            (false, true) => Box::pin(self.read(turn)).await,
            (true, true) => Box::pin(self.write()).await,
        }
    }

    /// A call that returns no stored keys.
    async fn short(&self, kind: Kind) -> Result<Answer, Status> {
        let Connection { proxy, routes, .. } = self.connection;
        let routed = routes.begin(kind, self.metadata, self.message.len())?;
        let writing = proxy.cache.writing(self.path, &self.message);
        let (client, call) = (proxy.upstream.client(), call(self.path, self.metadata));
        let response = Box::pin(client.relay_on(routed.route, &call, self.message.clone())).await.map_err(status)?;
        if let Some(writing) = writing {
            writing.complete(&response);
        } else if self.path == path::AUTHENTICATE {
            proxy.watches.logged_in(self.message.clone(), response.clone())?;
        }
        Ok(response.into())
    }

    async fn read(&self, turn: SemaphorePermit<'_>) -> Result<Answer, Status> {
        let Connection { proxy, routes, budget, .. } = self.connection;
        let routed = routes.begin(Kind::Brief, self.metadata, self.message.len())?;
        let (route, mut reserved) = (routed.route, None);
        // A txn that only reads still invalidates the keys that it compares.
        let _writing = proxy.cache.writing(self.path, &self.message);
        let fetch = async {
            match self.fetch(route, &mut reserved).await? {
                Reply::Whole(response) => Ok(response),
                Reply::Unread(unread) => Err(Unbuffered::Unread(unread)),
            }
        };
        let fetched = match self.path {
            path::RANGE => proxy.cache.range((&proxy.upstream, route), self.metadata, &self.message, fetch).await,
            _ => fetch.await,
        };
        drop(turn);
        let bytes = match fetched {
            Err(Unbuffered::Failed(status)) => return Err(status),
            // A response from the cache has no reservation yet.
            Ok(response) if self.fits(response.len(), &mut reserved) => return self.answer(response, reserved),
            Ok(response) => response.len(),
            Err(Unbuffered::Unread(unread)) => {
                if !self.must_buffer()
                    && let Some(Reservation { grant, quota, .. }) = budget.try_reserve(&self.flow, Cost::DOWNLOAD)
                {
                    return Ok(deliver(Reply::Unread(unread), grant, quota));
                }
                unread.size_bytes()
            }
        };
        drop(reserved);
        self.read_again(route, bytes).await
    }

    /// Repeats a read when there is memory for its response, which had this length and may have grown.
    async fn read_again(&self, route: Route, bytes: usize) -> Result<Answer, Status> {
        let cost = if self.must_buffer() { Cost::whole(bytes + bytes / 16) } else { Cost::DOWNLOAD };
        let mut reserved = Some(self.connection.budget.reserve(&self.flow, cost).await);
        let reply = self.fetch(route, &mut reserved).await?;
        let reserved = reserved.expect("a reservation is only replaced");
        match reply {
            Reply::Whole(response) => self.answer(response, Some(reserved)),
            Reply::Unread(unread) if self.must_buffer() => {
                drop(reserved);
                self.buffer(*unread).await
            }
            Reply::Unread(_) => Ok(deliver(reply, reserved.grant, reserved.quota)),
        }
    }

    /// A write that may return stored keys.
    async fn write(&self) -> Result<Answer, Status> {
        let Connection { proxy, routes, unread_writes, .. } = self.connection;
        let routed = routes.begin(Kind::Narrow, self.metadata, self.message.len())?;
        // Each further unread response could isolate another connection to a member.
        let window = loop {
            unread_writes.closed().await;
            let window = WRITES.acquire(&self.flow, 1).await;
            if unread_writes.is_closed() {
                break window;
            }
        };
        let (writing, mut reserved) = (proxy.cache.writing(self.path, &self.message), None);
        let reply = self.fetch(routed.route, &mut reserved).await?;
        writing.expect("the call is a write").complete(match &reply {
            Reply::Whole(response) => response,
            Reply::Unread(unread) => unread.peek(),
        });
        match reply {
            Reply::Whole(response) => self.answer(response, reserved),
            Reply::Unread(unread) if self.must_buffer() => {
                let _unread = unread_writes.subscribe();
                drop(reserved);
                self.buffer(*unread).await
            }
            Reply::Unread(_) => Ok(deliver(reply, window, unread_writes.subscribe())),
        }
    }

    async fn fetch(&self, route: Route, reserved: &mut Option<Reservation>) -> Result<Reply, Status> {
        let (client, call) = (self.connection.proxy.upstream.client(), call(self.path, self.metadata));
        let fits = |bytes| self.fits(bytes, reserved);
        Box::pin(client.relay_bounded(route, &call, self.message.clone(), fits)).await.map_err(status)
    }

    /// Whether a response can be buffered now. Replaces a reservation that is too small.
    fn fits(&self, bytes: usize, reserved: &mut Option<Reservation>) -> bool {
        let cost = match bytes {
            _ if bytes <= reserved.as_ref().map_or(SHORT_BYTES_MAX, |reserved| reserved.bytes) => return true,
            _ if self.must_buffer() => Cost::whole(bytes),
            ..=BUFFERED_BYTES_MAX => Cost { bytes, quota: 0 },
            _ => return false,
        };
        let Some(larger) = self.connection.budget.try_reserve(&self.flow, cost) else { return false };
        *reserved = Some(larger);
        true
    }

    fn must_buffer(&self) -> bool {
        !self.connection.proxy.namespace.is_empty()
    }

    /// Leaves a response at the member until there is memory for all of it.
    async fn buffer(&self, unread: Unread) -> Result<Answer, Status> {
        unread.isolate();
        let reserved = self.connection.budget.reserve(&self.flow, Cost::whole(unread.size_bytes())).await;
        self.answer(unread.rest().await.map_err(status)?, Some(reserved))
    }

    fn answer(&self, response: Bytes, reserved: Option<Reservation>) -> Result<Answer, Status> {
        let response = self.connection.proxy.namespace.response(self.path, response)?;
        Ok(match reserved {
            Some(Reservation { grant, quota, .. }) => deliver(Reply::Whole(response), grant, quota),
            None => response.into(),
        })
    }
}

/// Whether a txn may write, and whether it may return keys. The decoder limits the depth of the recursion.
fn effects(txn: &TxnRequest) -> (bool, bool) {
    let each = txn.success.iter().chain(&txn.failure).map(|operation| match &operation.request {
        Some(Request::RequestRange(_)) => (false, true),
        Some(Request::RequestPut(put)) => (true, put.prev_kv),
        Some(Request::RequestDeleteRange(delete)) => (true, delete.prev_kv),
        Some(Request::RequestTxn(nested)) => effects(nested),
        None => (true, true),
    });
    each.fold((false, false), |all, one| (all.0 || one.0, all.1 || one.1))
}

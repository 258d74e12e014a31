//! Relays a unary call within the budget of long responses.
//!
//! A response begins with its length. It is buffered if the budget allows, and is otherwise passed on in pieces. If
//! there is no memory for that either, a read is cancelled, and repeated in its turn. A write cannot be repeated, so it
//! reserves a small window before it is sent. A namespace changes the length of a response, which then waits for a buffer.

use super::{Connection, IN_FLIGHT_MAX};
use crate::unread::{DOWNLOAD_BYTES, Reservation, SHORT_BYTES_MAX, deliver};
use crate::upstream::{call, decode, status};
use bytes::Bytes;
use fair::{Flow, Limits, Scheduler};
use grpc::{Answer, Code, Metadata, Status};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest};
use proto::methods::path;
use quorate_client::internal::relay::{Kind, Reply, Route, Unread};
use std::sync::LazyLock;
use tokio::sync::SemaphorePermit;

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
struct Unary<'a> {
    connection: &'a Connection,
    flow: Flow,
    path: &'static str,
    metadata: &'a Metadata,
    message: Bytes,
    /// Whether the call is known to change nothing.
    is_read: bool,
}

impl Connection {
    pub(super) async fn relay_unary(
        &self,
        path: &'static str,
        metadata: &Metadata,
        message: Bytes,
    ) -> Result<Answer, Status> {
        Unary { connection: self, flow: self.flow(metadata), path, metadata, message, is_read: false }.serve().await
    }
}

impl<'a> Unary<'a> {
    async fn serve(&mut self) -> Result<Answer, Status> {
        let message = self.message.clone();
        let (writes, returns_keys) = match self.path {
            path::RANGE | path::LEASE_LEASES | path::LEASE_TIME_TO_LIVE | path::ELECTION_LEADER => (false, true),
            path::PUT => (true, decode(message).is_ok_and(|put: PutRequest| put.prev_kv)),
            path::DELETE_RANGE => (true, decode(message).is_ok_and(|delete: DeleteRangeRequest| delete.prev_kv)),
            path::TXN => decode(message).map_or((true, true), |txn| effects(&txn)),
            path::LOCK | path::ELECTION_CAMPAIGN => {
                return Box::pin(self.connection.until_stopped(self.path, self.short(Kind::Lasting))).await;
            }
            _ => return self.short(Kind::Brief).await,
        };
        self.is_read = !writes;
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
                    && let Some(Reservation { grant, quota, .. }) =
                        budget.downloads.try_reserve(&self.flow, DOWNLOAD_BYTES)
                {
                    return Ok(deliver(Reply::Unread(unread), self.is_read, grant, quota));
                }
                unread.size_bytes()
            }
        };
        drop(reserved);
        self.read_again(route, bytes).await
    }

    /// Repeats a read when there is memory for its response, which had this length and may have grown.
    async fn read_again(&self, route: Route, mut bytes: usize) -> Result<Answer, Status> {
        let budget = &self.connection.budget;
        // Each round needs a response that is longer by a sixteenth, and the length of a response is limited.
        loop {
            let mut reserved = Some(match self.must_buffer() {
                true => budget.reads.reserve(&self.flow, bytes + bytes / 16).await,
                false => budget.downloads.reserve(&self.flow, DOWNLOAD_BYTES).await,
            });
            let reply = self.fetch(route, &mut reserved).await?;
            let reserved = reserved.expect("a reservation is only replaced");
            match reply {
                Reply::Whole(response) => return self.answer(response, Some(reserved)),
                Reply::Unread(unread) if self.must_buffer() => bytes = unread.size_bytes(),
                Reply::Unread(_) => return Ok(deliver(reply, self.is_read, reserved.grant, reserved.quota)),
            }
        }
    }

    /// A write that may return stored keys.
    async fn write(&self) -> Result<Answer, Status> {
        let Connection { proxy, routes, budget, unread_writes, .. } = self.connection;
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
                unread.isolate();
                let reserved = budget.writes.reserve(&self.flow, unread.size_bytes()).await;
                self.answer(unread.rest().await.map_err(interrupted_write)?, Some(reserved))
            }
            Reply::Unread(_) => Ok(deliver(reply, self.is_read, window, unread_writes.subscribe())),
        }
    }

    async fn fetch(&self, route: Route, reserved: &mut Option<Reservation>) -> Result<Reply, Status> {
        let (client, call) = (self.connection.proxy.upstream.client(), call(self.path, self.metadata));
        let mut is_applied = false;
        let fits = |bytes| {
            is_applied = !self.is_read;
            self.fits(bytes, reserved)
        };
        let reply = Box::pin(client.relay_bounded(route, &call, self.message.clone(), fits)).await;
        reply.map_err(if is_applied { interrupted_write } else { status })
    }

    /// Whether a response can be buffered now. Replaces a reservation that is too small.
    fn fits(&self, bytes: usize, reserved: &mut Option<Reservation>) -> bool {
        let quota = match bytes {
            _ if bytes <= reserved.as_ref().map_or(SHORT_BYTES_MAX, |reserved| reserved.bytes) => return true,
            _ if bytes > BUFFERED_BYTES_MAX && !self.must_buffer() => return false,
            _ if self.is_read => &self.connection.budget.reads,
            _ => &self.connection.budget.writes,
        };
        let Some(larger) = quota.try_reserve(&self.flow, bytes) else { return false };
        *reserved = Some(larger);
        true
    }

    fn must_buffer(&self) -> bool {
        !self.connection.proxy.namespace.is_empty()
    }

    fn answer(&self, response: Bytes, reserved: Option<Reservation>) -> Result<Answer, Status> {
        let response = self.connection.proxy.namespace.response(self.path, response)?;
        Ok(match reserved {
            Some(Reservation { grant, quota, .. }) => deliver(Reply::Whole(response), self.is_read, grant, quota),
            None => response.into(),
        })
    }
}

/// The status of a write whose response has begun. Clients may repeat a call after `Unavailable`.
fn interrupted_write(error: quorate_client::Error) -> Status {
    match status(error) {
        lost if lost.code() == Code::Unavailable => {
            let message = format!("grpc-proxy: the write was applied, but its response was lost: {}", lost.message());
            Status::new(Code::Canceled, message)
        }
        other => other,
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

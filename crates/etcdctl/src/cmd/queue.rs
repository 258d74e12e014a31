//! The wait queue behind `lock` and `elect`. Each waiter has a key and watches its predecessor; the oldest key is
//! first. The queue is implemented on the client, like Go's concurrency package, and is compatible with it.
//!
//! A waiter's key expires with its lease. No wait for an unresponsive cluster is longer than the lease, and a signal
//! cancels every wait.

use std::future::Future;
use std::time::Duration;

use client::Client;
use client::range::prefix_end;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
    WatchCreateRequest,
};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::fail::{Exit, Failure, Result};

/// The timeout for leaving the queue after a signal, so that the user need not wait for the whole TTL.
const LEAVE_AFTER_SIGNAL: Duration = Duration::from_secs(5);

/// An entry in the queue, attached to a lease.
#[derive(Debug)]
pub struct Waiter {
    client: Client,
    prefix: Vec<u8>,
    /// `name/lease`
    pub key: Vec<u8>,
    /// The create revision of the key.
    pub created: i64,
    lease: i64,
    /// How long the lease lasts without a renewal.
    ttl: Duration,
    /// The renewal task. It exits when the lease is lost.
    renewal_task: JoinHandle<()>,
}

impl Waiter {
    /// Grants a lease of `ttl` seconds and joins the end of the queue.
    pub async fn enqueue(client: &Client, name: &[u8], ttl: i64, value: &[u8]) -> Result<Waiter> {
        let granted = client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?;
        let (lease, ttl) = (granted.id, Duration::from_secs(granted.ttl.unsigned_abs()));
        let mut renewals = client.lease_keep_alive(lease);
        let renewal_task = tokio::spawn(async move {
            // `KeepAlive` learns the TTL only from the first response.
            let first = timeout(ttl, renewals.next()).await;
            let mut is_alive = matches!(first, Ok(Ok(Some(_))));
            while is_alive {
                is_alive = matches!(renewals.next().await, Ok(Some(_)));
            }
        });
        let prefix = prefix_of(name);
        let key = [&prefix, format!("{lease:x}").as_bytes()].concat();
        let put = PutRequest { key: key.clone().into(), value: value.to_vec().into(), lease, ..PutRequest::default() };
        let taken = client.txn(if_created(&key, 0, Request::RequestPut(put))).await?;
        let created = taken.header.map_or(0, |header| header.revision);
        // The lease is new, so the key cannot have existed.
        Ok(Waiter { client: client.clone(), prefix, key, created, lease, ttl, renewal_task })
    }

    /// Waits until this entry is first. Returns `None` if it was lost.
    pub async fn turn(&mut self) -> Result<Option<Turn>> {
        let Waiter { client, prefix, key, created, renewal_task, .. } = self;
        let turn = async {
            let waited = wait(client, prefix, *created).await?;
            let own = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
            let own = client.range(own).await?;
            Ok(if own.kvs.is_empty() { None } else { Some(Turn { waited, own }) })
        };
        tokio::select! {
            turn = turn => turn,
            _ = renewal_task => Ok(None),
        }
    }

    /// Waits until the lease is lost.
    pub async fn lost(&mut self) {
        // The task does not panic.
        drop((&mut self.renewal_task).await);
    }

    /// Leaves the queue, unless the lease is lost. The timeout is the TTL, after which the key expires anyway. A signal
    /// shortens the timeout, and a second signal cancels the attempt.
    pub async fn leave(self, signals: &mut Signals) -> Result<()> {
        if self.renewal_task.is_finished() {
            return Ok(());
        }
        self.renewal_task.abort();
        // A signal that arrives just as the program exits counts as the first one.
        if !signals.received {
            tokio::select! {
                biased;
                released = self.release(self.ttl) => return released,
                () = signals.next() => {}
            }
        }
        signals.or(self.release(self.ttl.min(LEAVE_AFTER_SIGNAL))).await
    }

    async fn release(&self, timeout: Duration) -> Result<()> {
        let client = self.client.clone().with_timeout(Some(timeout));
        let delete = DeleteRangeRequest { key: self.key.clone().into(), ..DeleteRangeRequest::default() };
        client.txn(if_created(&self.key, self.created, Request::RequestDeleteRange(delete))).await?;
        // The lease may already have expired.
        drop(client.lease_revoke(self.lease).await);
        Ok(())
    }
}

/// The result of reaching the front of the queue.
#[derive(Debug)]
pub struct Turn {
    /// Whether there was a predecessor.
    pub waited: bool,
    /// The waiter's own key.
    pub own: RangeResponse,
}

/// Waits until no key in the queue is older than `created`. Returns whether there was one.
async fn wait(client: &Client, prefix: &[u8], created: i64) -> Result<bool> {
    let mut waited = false;
    loop {
        let before =
            RangeRequest { sort_order: SortOrder::Descend.into(), max_create_revision: created - 1, ..by_age(prefix) };
        let found = client.range(before).await?;
        let revision = found.header.map_or(0, |header| header.revision);
        let Some(before) = found.kvs.into_iter().next() else { return Ok(waited) };
        waited = true;
        let mut watcher = client.watch(WatchCreateRequest {
            key: before.key,
            start_revision: revision,
            filters: vec![FilterType::Noput.into()],
            ..WatchCreateRequest::default()
        });
        // If a compaction cancels the watch, read the queue again.
        while let Some(response) = watcher.next().await? {
            if response.canceled || !response.events.is_empty() {
                break;
            }
        }
    }
}

/// A transaction that runs `then` if the key has this create revision (0: the key does not exist).
fn if_created(key: &[u8], created: i64, then: Request) -> TxnRequest {
    let compare = Compare {
        key: key.to_vec().into(),
        target: CompareTarget::Create.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::CreateRevision(created)),
        ..Compare::default()
    };
    TxnRequest { compare: vec![compare], success: vec![RequestOp { request: Some(then) }], failure: Vec::new() }
}

/// Reads the first key of the queue.
pub async fn first(client: &Client, name: &[u8]) -> client::Result<RangeResponse> {
    let oldest = RangeRequest { sort_order: SortOrder::Ascend.into(), ..by_age(&prefix_of(name)) };
    client.range(oldest).await
}

/// The key prefix of a queue.
pub fn prefix_of(name: &[u8]) -> Vec<u8> {
    [name, b"/"].concat()
}

fn by_age(prefix: &[u8]) -> RangeRequest {
    RangeRequest {
        key: prefix.to_vec().into(),
        range_end: prefix_end(prefix),
        sort_target: SortTarget::Create.into(),
        limit: 1,
        ..RangeRequest::default()
    }
}

/// The signals that stop these commands gracefully.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// Whether a signal has arrived.
    received: bool,
}

impl Signals {
    /// Installs the handlers. The signals no longer terminate the process.
    pub fn listen() -> Result<Signals> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            received: false,
        })
    }

    /// Waits for a signal.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
        self.received = true;
    }

    /// Runs `work`. On a signal, fails with etcdctl's message.
    pub async fn or<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            outcome = work => outcome,
            () = self.next() => Err(Failure::new(Exit::Error, "context canceled")),
        }
    }
}

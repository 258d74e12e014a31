//! The wait queue behind locks and elections. Each waiter has a key and watches its predecessor; the oldest key is
//! first. The queue is implemented on the client, like Go's concurrency package, and is compatible with it.
//!
//! Unlike in Go, no key is used twice. Waiters of one session therefore exclude each other, and a delayed delete cannot
//! release a later lock.
//!
//! A key without a waiter would block the queue for as long as its session lives. A background task therefore creates
//! each key, and deletes it when the waiter is dropped.

use std::time::Duration;

use bytes::Bytes;
use proto::etcdserverpb::compare::CompareResult;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::mvccpb::event::EventType;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::Client;
use crate::backoff::back_off;
use crate::call::ATTEMPTS_MAX;
use crate::error::{Error, Result};
use crate::error_kind::ErrorKind;
use crate::plain::Kv;
use crate::session::Session;
use crate::txn::{Compare, Op, range_request};

/// A put that got no response may be applied after the delete of its key. The delete is then repeated this often, after
/// pauses that double from one second. This covers about an hour.
const LATE_DELETES: u32 = 12;

impl Session {
    /// Joins the end of the queue of a lock or an election. [`Session::lock`] also waits for the turn.
    pub async fn enqueue(&self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Waiter> {
        let prefix = prefix_of(name.as_ref());
        let key = Bytes::from([&prefix, self.unique_name().as_bytes()].concat());
        let (report, created) = oneshot::channel();
        let (deleted, left) = oneshot::channel();
        let put = Op::put_with_lease(&key, value, self.lease());
        let (expiry, task) = (self.expiry().clone(), manage_key(self.client().kv(), key.clone(), put, report, left));
        tokio::spawn(async move {
            // A key that cannot be deleted expires with the lease.
            if expiry.before(task).await.is_err() {
                expiry.end();
            }
        });
        let created = created.await.unwrap_or_else(|_| Err(Error::session_lost()));
        if created.as_ref().is_err_and(|error| error.kind() == ErrorKind::LeaseNotFound) {
            self.expiry().end();
            return Err(Error::session_lost());
        }
        Ok(Waiter { session: self.clone(), prefix, key, created: created?, deleted })
    }
}

/// Creates a key and reports its revision. Deletes it when `left` is closed without a message.
async fn manage_key(
    kv: Kv,
    key: Bytes,
    put: Op,
    report: oneshot::Sender<Result<i64>>,
    left: oneshot::Receiver<()>,
) -> Result<()> {
    let txn = kv.txn().when(Compare::missing(&key)).then(put).otherwise(Op::get(&key));
    let mut attempts = 0;
    let outcome = repeat(|| {
        attempts += 1;
        txn.clone().commit()
    })
    .await;
    let may_exist = attempts > 1 || outcome.as_ref().err().is_none_or(Error::is_outcome_unknown);
    drop(report.send(outcome.map(|outcome| outcome.get(&key).map_or(outcome.revision(), |own| own.create_revision))));
    if left.await.is_err() && may_exist {
        delete_eventually(&kv, &key).await?;
    }
    if attempts > 1 {
        for doublings in 0..LATE_DELETES {
            sleep(Duration::from_secs(1 << doublings)).await;
            delete_eventually(&kv, &key).await?;
        }
    }
    Ok(())
}

/// The loss of the session bounds the attempts.
async fn delete_eventually(kv: &Kv, key: &[u8]) -> Result<bool> {
    loop {
        match repeat(|| kv.delete(key)).await {
            Err(error) if error.kind().is_temporary() => {}
            result => return result,
        }
    }
}

/// Repeats an idempotent call after temporary errors.
async fn repeat<T, F: Future<Output = Result<T>>>(mut call: impl FnMut() -> F) -> Result<T> {
    for failures in 1..ATTEMPTS_MAX {
        match call().await {
            Err(error) if error.kind().is_temporary() => back_off(failures).await,
            result => return result,
        }
    }
    call().await
}

/// An entry in the queue of a lock or an election. Dropping it deletes its key in the background.
#[derive(Debug)]
#[must_use = "dropping a waiter leaves the queue"]
pub struct Waiter {
    session: Session,
    prefix: Vec<u8>,
    key: Bytes,
    created: i64,
    /// Tells the background task that the key is already deleted.
    deleted: oneshot::Sender<()>,
}

/// The result of reaching the front of the queue.
#[derive(Debug)]
#[non_exhaustive]
pub struct Turn {
    /// Whether there was a predecessor.
    pub waited: bool,
    /// The waiter's own key.
    pub own: RangeResponse,
}

impl Waiter {
    /// The session whose lease the key has.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// `name/lease`, with the lease in hexadecimal. Further keys of a session end in `-1`, `-2` and so on.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// The create revision of the key, which orders the queue.
    pub fn revision(&self) -> i64 {
        self.created
    }

    /// The condition that this entry is still in the queue.
    pub fn is_queued(&self) -> Compare {
        Compare::create_revision(&self.key, CompareResult::Equal, self.created)
    }

    /// Waits until this entry is first. Cancel safe. Fails with [`ErrorKind::SessionLost`] if the entry was lost.
    pub async fn turn(&self) -> Result<Turn> {
        let turn = async {
            let mut waited = false;
            while wait_for_deletion(self.session.client(), self.predecessor().await?).await? {
                waited = true;
            }
            Ok(Turn { waited, own: self.own().await? })
        };
        self.session.expiry().before(turn).await
    }

    /// Deletes the key. Fails with [`ErrorKind::SessionLost`] if the session is lost first.
    pub async fn leave(self) -> Result<()> {
        let kv = self.session.client().kv();
        self.session.expiry().before(repeat(|| kv.delete(self.key.clone()))).await?;
        let _ = self.deleted.send(());
        Ok(())
    }

    pub(crate) async fn is_first(&self) -> Result<bool> {
        if !self.predecessor().await?.kvs.is_empty() {
            return Ok(false);
        }
        self.own().await.map(|_| true)
    }

    /// Waits until the session is lost, or the key is deleted or cannot be read.
    pub(crate) async fn lost(&self) {
        let deleted = async {
            while wait_for_deletion(self.session.client(), self.own().await?).await? {}
            Ok(())
        };
        drop(self.session.expiry().before(deleted).await);
    }

    async fn predecessor(&self) -> Result<RangeResponse> {
        let newest = by_age(&self.prefix, SortOrder::Descend);
        self.read(RangeRequest { max_create_revision: self.created - 1, ..newest }).await
    }

    async fn own(&self) -> Result<RangeResponse> {
        let own = self.read(range_request(&self.key, false)).await?;
        let exists = own.kvs.first().is_some_and(|kv| kv.create_revision == self.created);
        if exists { Ok(own) } else { Err(Error::session_lost()) }
    }

    async fn read(&self, request: RangeRequest) -> Result<RangeResponse> {
        // The box keeps the futures of the callers small.
        Box::pin(self.session.expiry().before(repeat(|| self.session.client().range(request.clone())))).await
    }
}

/// Waits until the key that was found may have been deleted. Returns whether there was one.
async fn wait_for_deletion(client: &Client, found: RangeResponse) -> Result<bool> {
    let Some(kv) = found.kvs.first() else { return Ok(false) };
    // Not the next revision: a compaction at the start revision of a watch can hide a delete in older versions of etcd.
    let mut events = client.kv().watch(&kv.key, found.header.unwrap_or_default().revision);
    loop {
        match events.next().await {
            Ok(events) if events.iter().all(|event| event.r#type() == EventType::Put) => {}
            Err(error) if error.kind() != ErrorKind::Compacted => return Err(error),
            _ => return Ok(true),
        }
    }
}

/// The key prefix of a queue.
pub(crate) fn prefix_of(name: &[u8]) -> Vec<u8> {
    [name, b"/"].concat()
}

/// The request for the oldest or the newest key of a queue.
pub(crate) fn by_age(prefix: &[u8], order: SortOrder) -> RangeRequest {
    let (sort_target, sort_order) = (SortTarget::Create.into(), order.into());
    RangeRequest { sort_target, sort_order, limit: 1, ..range_request(prefix, true) }
}

//! The wait queue behind locks and elections. Each waiter has a key and watches its predecessor; the oldest key is
//! first. The queue is implemented on the client, like Go's concurrency package, and is compatible with it.
//!
//! Unlike in Go, no key is used twice. Waiters of one session therefore exclude each other, and a delayed delete cannot
//! release a later lock.
//!
//! A key without a waiter would block the queue for as long as its session lives. A background task therefore creates
//! each key, and deletes it when the waiter is dropped.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use proto::etcdserverpb::compare::CompareResult;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::mvccpb::event::EventType;
use socket::backoff::Backoff;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::backoff::back_off;
use crate::call::ATTEMPTS_MAX;
use crate::error::{Error, Result};
use crate::error_kind::ErrorKind;
use crate::events::Changes;
use crate::plain::Kv;
use crate::range::{key_range, prefix_range};
use crate::session::{Expiry, Session};
use crate::txn::{Compare, Op, range_request};

/// A put that got no response may be applied after the delete of its key. The delete is then repeated this often, after
/// pauses that double from one second. This covers about an hour.
const LATE_DELETES: usize = 12;
const LATE_BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::MAX };

/// What follows a temporary error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnError {
    Retry,
    Fail,
}

impl Session {
    /// Joins the end of the queue of a lock or an election. [`Session::lock`] also waits for the turn.
    pub async fn enqueue(&self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Waiter> {
        match self.expiry().before(self.join(name.as_ref(), value.as_ref(), OnError::Retry)).await {
            Err(error) if error.kind() == ErrorKind::LeaseNotFound => {
                self.expiry().end();
                Err(Error::session_lost())
            }
            result => result,
        }
    }

    pub(crate) async fn join(&self, name: &[u8], value: &[u8], on_error: OnError) -> Result<Waiter> {
        let prefix = prefix_of(name);
        // Each further round skips an existing key.
        loop {
            let key = Bytes::from([&prefix, self.unique_name().as_bytes()].concat());
            let (report, created) = oneshot::channel();
            let (deleted, left) = oneshot::channel();
            let entry = Entry { kv: self.client().kv(), key: key.clone(), expiry: self.expiry().clone(), on_error };
            tokio::spawn(entry.manage(Op::put_with_lease(&key, value, self.lease()), report, left));
            if let Some(created) = created.await.map_err(|_| Error::session_lost())?? {
                return Ok(Waiter { session: self.clone(), prefix, key, created, deleted, on_error });
            }
        }
    }
}

/// The state of the background task of one key.
struct Entry {
    kv: Kv,
    key: Bytes,
    expiry: Expiry,
    on_error: OnError,
}

impl Entry {
    /// Creates the key and reports its revision, or `None` if it belongs to another user of the lease. Deletes it when
    /// `left` is closed without a message.
    async fn manage(self, put: Op, report: oneshot::Sender<Result<Option<i64>>>, left: oneshot::Receiver<()>) {
        let txn = self.kv.txn().when(Compare::missing(&self.key)).then(put).otherwise(Op::get(&self.key));
        let (was_unknown, may_be_late) = (AtomicBool::new(false), AtomicBool::new(false));
        let attempt = || async {
            txn.clone().commit().await.map_err(|error| {
                was_unknown.fetch_or(error.is_outcome_unknown(), Ordering::Relaxed);
                may_be_late.fetch_or(may_be_applied_later(&error), Ordering::Relaxed);
                // An error that is not temporary ends the attempts for a caller that has gone.
                if report.is_closed() { Error::session_lost() } else { error }
            })
        };
        let outcome =
            if self.on_error == OnError::Retry { repeat(&self.expiry, attempt).await } else { attempt().await };
        let was_unknown = was_unknown.load(Ordering::Relaxed);
        let created = outcome.map(|outcome| match outcome.get(&self.key) {
            Some(found) => was_unknown.then_some(found.create_revision),
            None => Some(outcome.revision()),
        });
        let exists = matches!(created, Ok(Some(_)));
        drop(report.send(created));
        let clean_up = async {
            if left.await.is_err() && (exists || was_unknown) {
                self.delete(exists).await?;
            }
            if may_be_late.load(Ordering::Relaxed) {
                for number in 0..LATE_DELETES {
                    sleep(LATE_BACKOFF.nth(number)).await;
                    self.delete(false).await?;
                }
            }
            Ok(())
        };
        // A key that cannot be deleted expires with the lease.
        if self.expiry.before(clean_up).await.is_err() {
            self.expiry.end();
        }
    }

    /// A refusal is an error only if the key is known to exist, or a read finds it.
    async fn delete(&self, exists: bool) -> Result<()> {
        let Err(error) = repeat(&self.expiry, || self.kv.delete(&self.key)).await else { return Ok(()) };
        let remains = exists || matches!(self.kv.get(&self.key).await, Ok(Some(_)));
        if remains { Err(error) } else { Ok(()) }
    }
}

/// Whether a failed write may still be on its way. The excepted errors are sent instead of applying it, or afterwards.
fn may_be_applied_later(error: &Error) -> bool {
    use ErrorKind::{Corrupt, MessageTooLarge, NoSpace, TooManyRequests};
    error.is_outcome_unknown() && !matches!(error.kind(), NoSpace | Corrupt | MessageTooLarge | TooManyRequests)
}

/// Repeats an idempotent call after temporary errors, until the session is lost.
async fn repeat<T, F: Future<Output = Result<T>>>(expiry: &Expiry, mut call: impl FnMut() -> F) -> Result<T> {
    let mut failures = 0;
    loop {
        // The box keeps the futures of the callers small.
        match expiry.before(Box::pin(call())).await {
            Err(error) if error.kind().is_temporary() => failures += 1,
            result => return result,
        }
        back_off(failures).await;
    }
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
    /// Whether a wait continues after temporary errors.
    on_error: OnError,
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
            while self.wait_for_deletion(self.predecessor().await?, self.on_error).await? {
                waited = true;
            }
            Ok(Turn { waited, own: self.own(self.on_error).await? })
        };
        self.session.expiry().before(turn).await
    }

    /// Deletes the key. Fails with [`ErrorKind::SessionLost`] if the session is lost first.
    ///
    /// Success does not prove that the key still existed.
    pub async fn leave(self) -> Result<()> {
        let kv = self.session.client().kv();
        repeat(self.session.expiry(), || kv.delete(self.key.clone())).await?;
        let _ = self.deleted.send(());
        Ok(())
    }

    pub(crate) async fn is_first(&self) -> Result<bool> {
        if !self.predecessor().await?.kvs.is_empty() {
            return Ok(false);
        }
        self.own(self.on_error).await.map(|_| true)
    }

    /// Waits until the session is lost, or the key is deleted or cannot be read. Temporary errors never end this wait.
    /// Cancel safe. Each call opens a watch.
    pub async fn lost(&self) {
        let deleted = async {
            while self.wait_for_deletion(self.own(OnError::Retry).await?, OnError::Retry).await? {}
            Ok(())
        };
        drop(self.session.expiry().before(deleted).await);
    }

    async fn predecessor(&self) -> Result<RangeResponse> {
        let newest = by_age(&self.prefix, SortOrder::Descend);
        self.read(RangeRequest { max_create_revision: self.created - 1, ..newest }, self.on_error).await
    }

    async fn own(&self, on_error: OnError) -> Result<RangeResponse> {
        let own = self.read(range_request(key_range(&self.key)), on_error).await?;
        let exists = own.kvs.first().is_some_and(|kv| kv.create_revision == self.created);
        if exists { Ok(own) } else { Err(Error::session_lost()) }
    }

    async fn read(&self, request: RangeRequest, on_error: OnError) -> Result<RangeResponse> {
        let read = || self.session.client().range(request.clone());
        if on_error == OnError::Retry { repeat(self.session.expiry(), read).await } else { Box::pin(read()).await }
    }

    /// Waits until the key that was found may have been deleted. Returns whether there was one.
    async fn wait_for_deletion(&self, found: RangeResponse, on_error: OnError) -> Result<bool> {
        let Some(kv) = found.kvs.first() else { return Ok(false) };
        // Not the next revision: a compaction at the start revision can hide a delete in older versions of etcd.
        let revision = found.header.unwrap_or_default().revision;
        let mut changes = Changes::new(self.session.client(), key_range(&kv.key), revision);
        loop {
            match changes.receive().await {
                Ok(response) if response.events.iter().all(|event| event.r#type() == EventType::Put) => continue,
                Ok(_) => {}
                // The next read reports a lasting refusal.
                Err(error) if on_error == OnError::Retry || changes.is_cancelled() => pause_after(&error).await,
                Err(error) => return Err(error),
            }
            return Ok(true);
        }
    }
}

/// Limits the rate of reads while watches fail.
pub(crate) async fn pause_after(error: &Error) {
    if error.kind() != ErrorKind::Compacted {
        back_off(ATTEMPTS_MAX).await;
    }
}

/// The key prefix of a queue.
pub(crate) fn prefix_of(name: &[u8]) -> Vec<u8> {
    [name, b"/"].concat()
}

/// The request for the oldest or the newest key of a queue.
pub(crate) fn by_age(prefix: &[u8], order: SortOrder) -> RangeRequest {
    let (sort_target, sort_order) = (SortTarget::Create.into(), order.into());
    RangeRequest { sort_target, sort_order, limit: 1, ..range_request(prefix_range(prefix)) }
}

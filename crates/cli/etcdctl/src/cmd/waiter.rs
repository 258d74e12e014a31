//! How `lock` and `elect` join and leave their queue.
//!
//! No wait for an unresponsive cluster is longer than the lease, and a signal cancels every wait.

use std::sync::Once;
use std::time::Duration;

use cmdline::fail::{Exit, Failure, Result};
use cmdline::log;
use quorate_client::{Client, ErrorKind, Op, Waiter};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The timeout for leaving the queue after a signal, so that the user need not wait for the whole TTL.
const LEAVE_AFTER_SIGNAL: Duration = Duration::from_secs(5);

/// Grants a lease of `ttl` seconds and joins the end of the queue.
pub async fn enqueue(client: &Client, name: &[u8], ttl: i64, value: &[u8]) -> quorate_client::Result<Waiter> {
    client.session(Duration::from_secs(ttl.unsigned_abs())).await?.enqueue_once(name, value).await
}

/// Runs `work`. If the session is lost, fails with the message `expired`.
pub async fn or_expired<T>(expired: &str, work: impl Future<Output = quorate_client::Result<T>>) -> Result<T> {
    work.await.map_err(|error| match error.kind() {
        ErrorKind::SessionLost => Failure::new(Exit::Error, expired),
        _ => error.into(),
    })
}

/// Waits until the lock or the leadership is lost, and logs that. Any client can delete the key, and a call of the
/// service `Lock` with the same lease shares it.
pub async fn lost(waiter: &Waiter) {
    waiter.lost().await;
    log_loss(waiter, if waiter.session().is_lost() { Loss::Session } else { Loss::Key });
}

/// Why a waiter no longer has its place.
#[derive(Clone, Copy)]
enum Loss {
    Session,
    Key,
}

/// A process has one waiter, whose loss both its watch and its release can notice.
fn log_loss(waiter: &Waiter, loss: Loss) {
    static LOGGED: Once = Once::new();
    let message = match loss {
        Loss::Session => "the session has expired: the lock or leadership is lost",
        Loss::Key => "the key was deleted or cannot be read: the lock or leadership is lost",
    };
    LOGGED.call_once(|| log::line("warn", message, &[("key", &String::from_utf8_lossy(waiter.key()))]));
}

/// Leaves the queue. Fails if the key was lost before, because another client may have had its turn meanwhile.
pub async fn leave(waiter: Waiter, signals: &mut Signals) -> Result<()> {
    let loss = if waiter.session().is_lost() {
        Loss::Session
    } else if release_in_time(&waiter, signals).await? {
        return Ok(());
    } else {
        Loss::Key
    };

    log_loss(&waiter, loss);
    Err(Failure::new(Exit::Error, "the lock or leadership was lost, so another client may have had it"))
}

/// The timeout is the TTL, after which the key expires anyway. A signal shortens the timeout, and a second signal cancels
/// the attempt.
async fn release_in_time(waiter: &Waiter, signals: &mut Signals) -> Result<bool> {
    waiter.session().stop_renewing();
    let ttl = waiter.session().ttl();

    // A signal that arrives just as the program exits counts as the first one.
    if !signals.received {
        tokio::select! {
            biased;
            released = release(waiter, ttl) => return released,
            () = signals.next() => {}
        }
    }
    signals.or(release(waiter, ttl.min(LEAVE_AFTER_SIGNAL))).await
}

/// Unlike [`Waiter::leave`], this reports the first error. Returns whether the key still existed.
async fn release(waiter: &Waiter, timeout: Duration) -> Result<bool> {
    let client = waiter.session().client().clone().with_timeout(Some(timeout));
    let deleted = client.kv().txn().when(waiter.is_queued()).then(Op::delete(waiter.key())).commit().await?;
    // The lease may already have expired.
    drop(client.lease_revoke(waiter.session().lease()).await);
    Ok(deleted.succeeded())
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

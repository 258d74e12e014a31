//! A lease that a background task renews.
//!
//! A session must never count as alive after the cluster may have expired its lease. Its deadline therefore counts from
//! the time at which a renewal was sent, and a lost session stays lost. The exception is a suspend of the machine,
//! which the monotonic clock does not count.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::etcdserverpb::LeaseGrantRequest;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::Client;
use crate::error::{Error, Result};
use crate::error_kind::ErrorKind;
use crate::keep_alive::Renewer;
use crate::reader::Source;

impl Client {
    /// Grants a lease and keeps it alive. `ttl` is rounded up to seconds, and to the cluster's minimum.
    pub async fn session(&self, ttl: Duration) -> Result<Session> {
        let seconds = i64::try_from(ttl.as_nanos().div_ceil(1_000_000_000)).unwrap_or(i64::MAX);
        let mut sent_at = Instant::now();
        let granted = self.lease_grant(LeaseGrantRequest { ttl: seconds, id: 0 }).await?;
        let (lease, ttl) = (granted.id, Duration::from_secs(granted.ttl.unsigned_abs()));
        let mut renewals = Renewer::new(self, lease, Some(ttl));
        // The grant may have waited for a connection for longer than the TTL.
        if sent_at.elapsed() > ttl / 3 {
            renewals.step().await?.ok_or_else(Error::session_lost)?;
            sent_at = renewals.sent_at();
        }
        let expiry = Expiry(watch::Sender::new(Some(sent_at + ttl)));
        let (is_revoked, mut revoked) = watch::channel(false);
        let (client, renewed) = (self.clone().with_timeout(Some(ttl)), expiry.clone());
        tokio::spawn(async move {
            drop(renewed.before(renew(renewals, &renewed)).await);
            renewed.end();
            // The channel closes with the last handle. If the revocation fails, the lease expires.
            if revoked.wait_for(|is_revoked| *is_revoked).await.is_err() {
                drop(client.lease_revoke(lease).await);
            }
        });
        Ok(Session(Arc::new(Shared { client: self.clone(), lease, ttl, expiry, is_revoked, keys: AtomicU64::new(0) })))
    }
}

async fn renew(mut renewals: Renewer, expiry: &Expiry) -> Result<()> {
    while let Some(response) = renewals.step().await? {
        expiry.extend(renewals.sent_at() + Duration::from_secs(response.ttl.unsigned_abs()));
    }
    Ok(())
}

/// A lease that is renewed automatically, for locks, elections and keys that end with their program.
///
/// Clones, locks and leaderships share the session. When the last of them is dropped, a background task revokes the
/// lease. If the runtime stops first, the lease expires after its TTL; [`Session::close`] avoids that delay.
#[derive(Clone, Debug)]
#[must_use = "dropping a session revokes its lease"]
pub struct Session(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    client: Client,
    lease: i64,
    ttl: Duration,
    expiry: Expiry,
    is_revoked: watch::Sender<bool>,
    /// The number of key names that were used.
    keys: AtomicU64,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.expiry.end();
    }
}

impl Session {
    /// The client that created the session.
    pub fn client(&self) -> &Client {
        &self.0.client
    }

    /// The id of the lease. Do not give it to another client for the same lock, because both could then hold it.
    pub fn lease(&self) -> i64 {
        self.0.lease
    }

    /// The TTL that the cluster has granted.
    pub fn ttl(&self) -> Duration {
        self.0.ttl
    }

    /// Whether [`Session::lost`] would return at once.
    pub fn is_lost(&self) -> bool {
        self.0.expiry.deadline().is_none()
    }

    /// Waits until the session is closed, a renewal is refused, or none has succeeded for one TTL. Cancel safe.
    ///
    /// The last case needs no response from the cluster. A revocation by another client is noticed at the next renewal,
    /// within a third of the TTL. Time during which the machine is suspended does not count.
    pub async fn lost(&self) {
        self.0.expiry.passed().await;
    }

    /// Ends the session for all clones, and revokes the lease, which deletes its keys. Waits for at most the TTL.
    pub async fn close(self) -> Result<()> {
        self.0.expiry.end();
        match self.client().clone().with_timeout(Some(self.ttl())).lease_revoke(self.lease()).await {
            Err(error) if error.kind() != ErrorKind::LeaseNotFound => return Err(error),
            _ => self.0.is_revoked.send_replace(true),
        };
        Ok(())
    }

    /// Ends the session for all clones without a request. Its keys remain until the lease expires or is revoked.
    pub fn stop_renewing(&self) {
        self.0.expiry.end();
    }

    pub(crate) fn expiry(&self) -> &Expiry {
        &self.0.expiry
    }

    /// A key name that was never used. The first is the one that Go's client uses.
    pub(crate) fn unique_name(&self) -> String {
        match self.0.keys.fetch_add(1, Ordering::Relaxed) {
            0 => format!("{:x}", self.lease()),
            number => format!("{:x}-{number}", self.lease()),
        }
    }
}

/// The deadline of a session. Holding it does not keep the session alive.
#[derive(Clone, Debug)]
pub(crate) struct Expiry(watch::Sender<Option<Instant>>);

impl Expiry {
    /// Marks the session as lost, which stops its renewals.
    pub(crate) fn end(&self) {
        self.0.send_replace(None);
    }

    /// Runs `work` until the session is lost.
    pub(crate) async fn before<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            () = self.passed() => Err(Error::session_lost()),
            result = work => self.deadline().ok_or_else(Error::session_lost).and(result),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.borrow().filter(|at| Instant::now() < *at)
    }

    fn extend(&self, to: Instant) {
        self.0.send_modify(|deadline| *deadline = deadline.filter(|at| Instant::now() < *at).and(Some(to)));
    }

    async fn passed(&self) {
        let mut changes = self.0.subscribe();
        while let Some(at) = self.deadline() {
            let _ = timeout_at(at, changes.changed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_late_renewal_does_not_revive_a_session() {
        let (start, ttl) = (Instant::now(), Duration::from_secs(10));
        let expiry = Expiry(watch::Sender::new(Some(start + ttl)));
        tokio::join!(expiry.passed(), async { expiry.extend(start + 2 * ttl) });
        assert_eq!(start.elapsed().as_secs(), 20);
        expiry.extend(start + 3 * ttl);
        assert_eq!(expiry.before(async { Ok(()) }).await, Err(Error::session_lost()));
    }
}

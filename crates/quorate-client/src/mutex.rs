//! A distributed mutex. The first entry of a queue holds it.

use crate::error::Result;
use crate::queue::Waiter;
use crate::session::Session;
use crate::txn::Compare;

impl Session {
    /// Waits for the mutex with this name, in the order of arrival. It is not reentrant: a second call waits for the
    /// first guard, even in the same session. All keys below `name/` count as waiters, so store nothing else there.
    /// In particular, names must not nest: holding `jobs/1` blocks `jobs`.
    ///
    /// The client's timeout does not limit the wait. Dropping the future leaves the queue. Fails with
    /// [`SessionLost`](crate::ErrorKind::SessionLost) if the session ends meanwhile.
    pub async fn lock(&self, name: impl AsRef<[u8]>) -> Result<MutexGuard> {
        let waiter = self.enqueue(name, "").await?;
        waiter.turn().await?;
        Ok(MutexGuard(waiter))
    }

    /// Like [`Session::lock`], but returns `None` if there is another holder or an earlier waiter.
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<MutexGuard>> {
        let waiter = self.enqueue(name, "").await?;
        if waiter.is_first().await? {
            return Ok(Some(MutexGuard(waiter)));
        }
        waiter.leave().await.map(|()| None)
    }
}

/// An acquired mutex. Dropping it unlocks in the background. If the cluster refuses that, the session ends.
///
/// The mutex can be lost at any time. Protect writes with [`MutexGuard::is_owner`] or [`MutexGuard::revision`].
#[derive(Debug)]
#[must_use = "dropping the guard unlocks the mutex"]
pub struct MutexGuard(Waiter);

impl MutexGuard {
    /// The key that holds the mutex.
    pub fn key(&self) -> &[u8] {
        self.0.key()
    }

    /// The fencing revision: the create revision of the key. Every later holder has a higher one.
    pub fn revision(&self) -> i64 {
        self.0.revision()
    }

    /// The condition for a transaction that this guard still holds the mutex.
    pub fn is_owner(&self) -> Compare {
        self.0.is_queued()
    }

    /// Waits until the session is lost, or the key is deleted or cannot be read. Cancel safe. Each call opens a watch.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Releases the mutex. Fails with [`SessionLost`](crate::ErrorKind::SessionLost) if the session is lost first.
    ///
    /// Success does not prove that the mutex was still held: its key may already have been deleted.
    pub async fn unlock(self) -> Result<()> {
        self.0.leave().await
    }
}

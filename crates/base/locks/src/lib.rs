//! The locks of the standard library, without poisoning.
//!
//! A panic in one thread of a member stops that member, but its shutdown still takes locks, and so do other members in
//! the same process. With poisoning, each of them would panic in turn. These locks hand out their data as the panic has
//! left it.

use std::sync::{self, LockResult, PoisonError, TryLockError, TryLockResult, WaitTimeoutResult};
pub use std::sync::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

fn recover<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}

fn recover_if_free<T>(result: TryLockResult<T>) -> Option<T> {
    match result {
        Ok(guard) => Some(guard),
        Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}

/// A lock for one thread at a time.
#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(sync::Mutex<T>);

impl<T> Mutex<T> {
    /// An unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    /// The value, without its lock.
    pub fn into_inner(self) -> T {
        recover(self.0.into_inner())
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Waits for the lock.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        recover(self.0.lock())
    }

    /// Takes the lock, unless it is held.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        recover_if_free(self.0.try_lock())
    }

    /// Whether a thread has panicked while it held the lock, so that the value may be inconsistent.
    pub fn has_panicked(&self) -> bool {
        self.0.is_poisoned()
    }
}

/// A lock for many readers or one writer.
#[derive(Debug, Default)]
pub struct RwLock<T>(sync::RwLock<T>);

impl<T> RwLock<T> {
    /// An unlocked lock.
    pub const fn new(value: T) -> Self {
        Self(sync::RwLock::new(value))
    }

    /// Waits until there is no writer.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        recover(self.0.read())
    }

    /// Waits until there is no reader or writer.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        recover(self.0.write())
    }

    /// Takes the lock for writing, unless it is held.
    pub fn try_write(&self) -> Option<RwLockWriteGuard<'_, T>> {
        recover_if_free(self.0.try_write())
    }
}

/// A condition variable for a [`Mutex`]. Its methods are those of [`std::sync::Condvar`].
#[derive(Debug, Default)]
pub struct Condvar(sync::Condvar);

impl Condvar {
    /// A variable without waiters.
    pub const fn new() -> Self {
        Self(sync::Condvar::new())
    }

    /// Wakes one waiter.
    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    /// Wakes all waiters.
    pub fn notify_all(&self) {
        self.0.notify_all();
    }

    /// Releases the lock until a notification. It may also return without one.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        recover(self.0.wait(guard))
    }

    /// Waits as long as `condition` holds.
    pub fn wait_while<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        condition: impl FnMut(&mut T) -> bool,
    ) -> MutexGuard<'a, T> {
        recover(self.0.wait_while(guard, condition))
    }

    /// Like [`Condvar::wait`], with a timeout.
    pub fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        timeout: Duration,
    ) -> (MutexGuard<'a, T>, WaitTimeoutResult) {
        recover(self.0.wait_timeout(guard, timeout))
    }

    /// Like [`Condvar::wait_while`], with a timeout.
    pub fn wait_timeout_while<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        timeout: Duration,
        condition: impl FnMut(&mut T) -> bool,
    ) -> (MutexGuard<'a, T>, WaitTimeoutResult) {
        recover(self.0.wait_timeout_while(guard, timeout, condition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_leaves_the_locks_usable() {
        let (mutex, shared) = (Mutex::new(0), RwLock::new(0));
        let outcome = std::panic::catch_unwind(|| {
            let (mut first, mut second) = (mutex.lock(), shared.write());
            (*first, *second) = (1, 2);
            panic!("both locks are held");
        });
        assert!(outcome.is_err());
        assert!(mutex.has_panicked());
        assert_eq!(*shared.read(), 2);
        let guard = mutex.try_lock().unwrap();
        assert!(mutex.try_lock().is_none());
        assert_eq!(*Condvar::new().wait_timeout(guard, Duration::ZERO).0, 1);
        assert_eq!(mutex.into_inner(), 1);
    }
}

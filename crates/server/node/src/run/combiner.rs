//! Flat combining: the synchronization that the executors of Core, Log and Store share.
//!
//! A component has a queue and a dedicated thread, and is owned by at most one thread at a time. A thread that queues
//! work for an idle component may acquire it and run it inline, which saves a thread switch. Other threads only queue
//! their work and return. See `docs/decisions/004-flat-combining.md`.
//!
//! The queue and the ownership are guarded by one lock. Two rules prevent lost wake-ups:
//!
//! - A thread that queues work tries to acquire the component, or calls [`Guard::wake_if_idle`].
//! - An owner finishes with [`Guard::release`], which wakes the dedicated thread if work is left, or with
//!   [`Guard::hand_over`].
//!
//! This module contains no policy. Each executor decides which work runs inline.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::ops::{Deref, DerefMut};
use std::time::Duration;

/// The pending input of a component.
pub trait Queue: Default {
    /// Whether the component needs to run.
    fn has_work(&self) -> bool;
}

/// The executor accepts no more work, because the member is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closed;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ownership {
    Idle,
    Owned,
    /// Reserved for the dedicated thread, which has not accepted it yet.
    HandedOver,
}

struct State<Q> {
    queue: Q,
    ownership: Ownership,
    closed: bool,
}

/// A component `C` and its queue `Q`.
pub struct Combiner<Q, C> {
    state: Mutex<State<Q>>,
    /// Only the dedicated thread waits on this.
    ready: Condvar,
    component: Mutex<Option<C>>,
}

impl<Q: Queue, C> Combiner<Q, C> {
    /// An idle combiner with an empty queue.
    pub fn new(component: Option<C>) -> Self {
        let state = State { queue: Q::default(), ownership: Ownership::Idle, closed: false };
        Combiner { state: Mutex::new(state), ready: Condvar::new(), component: Mutex::new(component) }
    }

    /// Locks the queue. Never run the component while holding this lock.
    pub fn lock(&self) -> Guard<'_, Q> {
        Guard { state: self.state.lock(), ready: &self.ready }
    }

    /// Locks the queue in order to add work.
    ///
    /// # Errors
    /// If the combiner is closed.
    pub fn lock_open(&self) -> Result<Guard<'_, Q>, Closed> {
        let guard = self.lock();
        if guard.is_closed() { Err(Closed) } else { Ok(guard) }
    }

    /// Locks the component, which is taken out at shutdown. Only the owner runs it, so this lock is normally
    /// uncontended. The caller must not hold the queue lock.
    pub fn component(&self) -> MutexGuard<'_, Option<C>> {
        self.component.lock()
    }

    /// Blocks the dedicated thread until there is work and it has acquired the component. Returns `None` once the
    /// combiner is closed, idle and drained.
    pub fn wait_for_work(&self) -> Option<Guard<'_, Q>> {
        let mut guard = self.lock();
        while !guard.accept_hand_over() && !guard.try_acquire_for_work() {
            if guard.is_closed() && guard.is_idle() {
                return None;
            }
            self.ready.wait(&mut guard.state);
        }
        Some(guard)
    }
}

/// The locked queue of a [`Combiner`]. Ownership of the component outlasts the guard.
pub struct Guard<'a, Q> {
    state: MutexGuard<'a, State<Q>>,
    ready: &'a Condvar,
}

impl<Q: Queue> Guard<'_, Q> {
    /// Whether no thread owns the component.
    pub fn is_idle(&self) -> bool {
        self.state.ownership == Ownership::Idle
    }

    /// Makes the caller the owner if the component is idle.
    #[must_use]
    pub fn try_acquire(&mut self) -> bool {
        self.acquire_from(Ownership::Idle)
    }

    /// Makes the caller the owner if the component is idle and has work.
    #[must_use]
    pub fn try_acquire_for_work(&mut self) -> bool {
        self.is_idle() && self.has_work() && self.try_acquire()
    }

    /// Gives up ownership. Wakes the dedicated thread if work is left or the combiner is closed.
    pub fn release(&mut self) {
        assert!(self.state.ownership == Ownership::Owned, "only an owner releases the component");
        self.state.ownership = Ownership::Idle;
        if self.is_closed() || self.has_work() {
            self.wake();
        }
    }

    /// Passes ownership to the dedicated thread. No other thread can acquire the component in between.
    pub fn hand_over(self) {
        let Guard { mut state, ready } = self;
        assert!(state.ownership == Ownership::Owned, "only an owner hands the component over");
        state.ownership = Ownership::HandedOver;
        drop(state);
        ready.notify_one();
    }

    /// Makes the dedicated thread the owner if the component was handed over.
    #[must_use]
    pub fn accept_hand_over(&mut self) -> bool {
        self.acquire_from(Ownership::HandedOver)
    }

    /// Wakes the dedicated thread.
    pub fn wake(&self) {
        self.ready.notify_one();
    }

    /// Unlocks the queue and wakes the dedicated thread for new work, unless an owner will see that work when it
    /// finishes. In the other order, the thread would wake only to wait for the lock.
    pub fn wake_if_idle(self) {
        let is_idle = self.is_idle();
        drop(self.state);
        if is_idle {
            self.ready.notify_one();
        }
    }

    /// Unlocks the queue and blocks the dedicated thread until a wake-up or the timeout. May return spuriously.
    pub fn wait_timeout(mut self, timeout: Duration) -> Self {
        self.ready.wait_for(&mut self.state, timeout);
        self
    }

    /// Marks the combiner as closed and wakes the dedicated thread. Queued work stays queued.
    pub fn close(&mut self) {
        self.state.closed = true;
        self.wake();
    }

    /// Whether the combiner is closed.
    pub fn is_closed(&self) -> bool {
        self.state.closed
    }

    fn acquire_from(&mut self, expected: Ownership) -> bool {
        let acquired = self.state.ownership == expected;
        if acquired {
            self.state.ownership = Ownership::Owned;
        }
        acquired
    }
}

impl<Q> Deref for Guard<'_, Q> {
    type Target = Q;

    fn deref(&self) -> &Q {
        &self.state.queue
    }
}

impl<Q> DerefMut for Guard<'_, Q> {
    fn deref_mut(&mut self) -> &mut Q {
        &mut self.state.queue
    }
}

#[cfg(test)]
mod tests;

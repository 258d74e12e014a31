//! Accepted connections that have not completed their handshake or sent their first bytes yet.
//!
//! Their number is bounded, and a new one evicts the oldest. Idle connections therefore cannot lock out real clients,
//! which leave this state within milliseconds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The pending connections of one listener.
#[derive(Debug)]
pub struct PendingConnections {
    capacity: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    next: u64,
    /// Dropping a sender evicts its connection.
    slots: BTreeMap<u64, oneshot::Sender<()>>,
}

/// The slot of one connection. Dropping it frees the slot.
#[derive(Debug)]
pub struct Slot {
    number: u64,
    evicted: oneshot::Receiver<()>,
    connections: Arc<PendingConnections>,
}

impl PendingConnections {
    /// Creates a set with `capacity` slots.
    pub fn new(capacity: usize) -> Arc<PendingConnections> {
        assert!(capacity > 0, "a listener accepts at least one connection");
        Arc::new(PendingConnections { capacity, state: Mutex::default() })
    }

    /// Returns a slot for a new connection, and whether the oldest connection was evicted for it.
    pub fn enter(self: &Arc<Self>) -> (Slot, bool) {
        let (sender, evicted) = oneshot::channel();
        let mut state = self.state();
        let is_full = state.slots.len() >= self.capacity;
        if is_full {
            state.slots.pop_first();
        }
        let number = state.next;
        state.next += 1;
        state.slots.insert(number, sender);
        (Slot { number, evicted, connections: self.clone() }, is_full)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slot {
    /// Runs `work`. Returns `None` if the connection is evicted first.
    pub async fn unless_evicted<F: Future>(&mut self, work: F) -> Option<F::Output> {
        tokio::select! {
            done = work => Some(done),
            _ = &mut self.evicted => None,
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connections.state().slots.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn oldest_connection_is_evicted() {
        let connections = PendingConnections::new(2);
        let (mut first, displaced) = connections.enter();
        assert!(!displaced);
        let (mut second, displaced) = connections.enter();
        assert!(!displaced);
        let (third, displaced) = connections.enter();
        assert!(displaced);
        assert_eq!(first.unless_evicted(pending::<()>()).await, None);
        assert_eq!(second.unless_evicted(ready(2)).await, Some(2));
        drop(third);
        let (_fourth, displaced) = connections.enter();
        assert!(!displaced, "a dropped slot is free again");
    }
}

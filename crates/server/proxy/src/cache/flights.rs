//! Shares the result of one request among the callers that arrived before it began.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// How long a caller waits for the requests of others, which may have gone to a silent member.
const WAIT_MAX: Duration = Duration::from_millis(200);

pub(super) struct Flights<K, V>(Mutex<HashMap<K, Arc<Flight<V>>>>);

struct Flight<V> {
    /// The number of requests that have begun.
    begun: AtomicU64,
    /// The latest result, with the number of its request. The lock is held during a request.
    latest: tokio::sync::Mutex<Option<(u64, V)>>,
}

impl<K, V> Default for Flights<K, V> {
    fn default() -> Self {
        Flights(Mutex::default())
    }
}

impl<K: Clone + Eq + Hash, V: Clone> Flights<K, V> {
    /// Runs `request`, unless that of another caller with the same key begins first and succeeds. Returns the result,
    /// and whether it is another caller's.
    pub async fn run<E>(&self, key: K, request: impl Future<Output = Result<V, E>>) -> Result<(V, bool), E> {
        let _leave = Leave { flights: self, key: &key };
        let new = || Arc::new(Flight { begun: AtomicU64::new(0), latest: tokio::sync::Mutex::new(None) });
        let flight = self.all().entry(key.clone()).or_insert_with(new).clone();
        let earlier = flight.begun.load(Ordering::SeqCst);
        let Ok(mut latest) = timeout(WAIT_MAX, flight.latest.lock()).await else { return Ok((request.await?, false)) };
        if let Some((_, result)) = latest.as_ref().filter(|(number, _)| *number > earlier) {
            return Ok((result.clone(), true));
        }
        let number = flight.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let result = request.await?;
        *latest = Some((number, result.clone()));
        Ok((result, false))
    }

    fn all(&self) -> MutexGuard<'_, HashMap<K, Arc<Flight<V>>>> {
        self.0.lock()
    }
}

/// Removes a flight after its last caller.
struct Leave<'a, K: Clone + Eq + Hash, V: Clone> {
    flights: &'a Flights<K, V>,
    key: &'a K,
}

impl<K: Clone + Eq + Hash, V: Clone> Drop for Leave<'_, K, V> {
    fn drop(&mut self) {
        let mut all = self.flights.all();
        if all.get(self.key).is_some_and(|flight| Arc::strong_count(flight) == 1) {
            all.remove(self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::task::yield_now;

    #[tokio::test(start_paused = true)]
    async fn a_caller_never_gets_the_result_of_an_earlier_or_failed_request() {
        let flights = Flights::default();
        let run = |key, value| {
            flights.run(key, async move {
                yield_now().await;
                if value > 0 { Ok(value) } else { Err(()) }
            })
        };
        let results = tokio::join!(biased; run('a', 1), run('a', 0), run('a', 2), run('a', 3), run('b', 4));
        assert_eq!(results, (Ok((1, false)), Err(()), Ok((2, false)), Ok((2, true)), Ok((4, false))));
        assert!(flights.all().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_hangs_blocks_no_other() {
        let flights = Flights::default();
        tokio::select! {
            biased;
            _ = flights.run('a', std::future::pending::<Result<u8, ()>>()) => unreachable!(),
            result = flights.run('a', async { Ok::<_, ()>(1) }) => assert_eq!(result, Ok((1, false))),
        }
    }
}

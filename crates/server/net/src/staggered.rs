//! Tries alternatives in order, without waiting long for one that hangs (RFC 8305, section 5).

use futures_util::stream::{FuturesUnordered, StreamExt};
use std::time::Duration;
use tokio::time::timeout;

/// The time after which the next attempt starts beside the earlier ones (Go's value).
const DELAY: Duration = Duration::from_millis(300);

/// The first success, or else the first failure. `None` if there are no attempts.
pub(crate) async fn first_success<T, E>(attempts: Vec<impl Future<Output = Result<T, E>>>) -> Option<Result<T, E>> {
    let (mut waiting, mut running, mut failure) = (attempts.into_iter(), FuturesUnordered::new(), None);
    loop {
        running.extend(waiting.next());
        let delay = if waiting.len() == 0 { Duration::MAX } else { DELAY };
        match timeout(delay, running.next()).await {
            Ok(Some(Ok(value))) => return Some(Ok(value)),
            Ok(Some(Err(error))) => _ = failure.get_or_insert(error),
            Ok(None) => return failure.map(Err),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep};

    /// Each attempt is its duration in milliseconds and its result. Returns the same for the whole.
    async fn run(attempts: &[(u64, Result<u8, u8>)]) -> (u128, Option<Result<u8, u8>>) {
        let attempt = async |(milliseconds, result)| {
            sleep(Duration::from_millis(milliseconds)).await;
            result
        };
        let started = Instant::now();
        let result = first_success(attempts.iter().copied().map(attempt).collect()).await;
        (started.elapsed().as_millis(), result)
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_attempt_starts_after_a_failure_or_the_delay() {
        assert_eq!(run(&[(200, Ok(1)), (1, Ok(2))]).await, (200, Some(Ok(1))));
        assert_eq!(run(&[(10, Err(1)), (1, Ok(2))]).await, (11, Some(Ok(2))));
        assert_eq!(run(&[(9_000, Err(1)), (1, Ok(2))]).await, (301, Some(Ok(2))));
        assert_eq!(run(&[(9_000, Ok(1)), (1, Err(2))]).await, (9_000, Some(Ok(1))));
        assert_eq!(run(&[(10, Err(1)), (10, Err(2))]).await, (20, Some(Err(1))));
        assert_eq!(run(&[]).await, (0, None));
    }
}

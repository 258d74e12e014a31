//! Waits for events and conditions. Every wait has a timeout.

use crate::tier;
use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The timeout for operations whose duration is not under test.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which conditions are polled.
pub const POLL: Duration = Duration::from_millis(10);

/// Awaits a future, and panics after [`TIMEOUT`].
pub async fn in_time<T>(what: &str, awaited: impl IntoFuture<Output = T>) -> T {
    let waited = tokio::time::timeout(TIMEOUT, awaited.into_future()).await;
    waited.unwrap_or_else(|_| panic!("timed out after {TIMEOUT:?} waiting for {what}"))
}

/// Polls until `poll` returns a value.
pub async fn until<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    within(what, TIMEOUT, &mut poll).await
}

/// Like [`until`], with a custom timeout.
pub async fn within<T>(what: &str, timeout: Duration, poll: &mut impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(found) = poll().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out after {timeout:?} waiting until {what}");
        tokio::time::sleep(POLL).await;
    }
}

/// Blocks and repeats `attempt` until its result is accepted. Panics with the last result after [`TIMEOUT`].
#[track_caller]
pub fn poll<T: Debug>(mut attempt: impl FnMut() -> T, accept: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = attempt();
        if accept(&result) {
            return result;
        }
        assert!(Instant::now() < deadline, "timed out after {TIMEOUT:?} waiting for another result than {result:?}");
        std::thread::sleep(POLL);
    }
}

/// Asserts an upper bound on a duration. A busy machine can exceed any bound, so only tests in a module `timed` may
/// call this. They run one at a time.
#[track_caller]
pub fn assert_in_time(what: &str, took: Duration, bound: Duration) {
    tier::require("timed");
    assert!(took <= bound, "{what} took {took:?}, more than {bound:?}");
}

//! Turns a hang into a panic.

use std::time::Duration;

/// Anything slower counts as a hang.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// Panics if `work` hangs.
pub async fn with_timeout<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, work).await.unwrap_or_else(|_| panic!("{what} hangs"))
}

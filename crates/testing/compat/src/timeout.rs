//! The timeout of calls.

use std::time::{Duration, Instant};

/// Timeout of every call and wait.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// Begins the messages of all timeouts.
pub const TIMED_OUT: &str = "gave up waiting";

/// Limits a call, even if the server ignores its deadline.
pub async fn with_timeout<T>(
    path: &str,
    call: impl Future<Output = Result<T, tonic::Status>>,
) -> Result<T, tonic::Status> {
    let began = Instant::now();
    let response = tokio::time::timeout(TIMEOUT + TIMEOUT / 10, call).await;
    match response {
        // Only the elapsed time distinguishes our deadline from a timeout within the server.
        Ok(response) if response.is_ok() || began.elapsed() < TIMEOUT => response,
        _ => Err(tonic::Status::deadline_exceeded(format!("{TIMED_OUT} for an answer of {path}"))),
    }
}

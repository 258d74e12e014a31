//! Repeats what may fail while members restart, and notices when the user gives up.

use anyhow::{Context, Result};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// The pause before a failed attempt is repeated.
const PAUSE: Duration = Duration::from_millis(50);

/// Repeats `attempt` until it succeeds. `what` completes "cannot …".
pub async fn retry<T>(what: &str, timeout: Duration, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(PAUSE).await,
            result => return result.with_context(|| format!("cannot {what} within {timeout:?}")),
        }
    }
}

/// Catches SIGINT and SIGTERM from now on, so that the caller can kill its members. The future ends at the first.
pub fn interruption() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

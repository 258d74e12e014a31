//! The shutdown signal of listeners and their connections.

use tokio::sync::watch;

/// Resolves when the member stops.
pub async fn shutdown_signal(mut stopped: watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also signals shutdown.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}

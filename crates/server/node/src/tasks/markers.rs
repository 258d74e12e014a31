//! Updates small files of the data directory without blocking a task.

use disk::{Disk, OsDisk};

/// A failure is only logged, because the next start repeats the step.
pub(super) async fn with_marker<T: Send + 'static>(
    disk: &OsDisk,
    step: impl FnOnce(&dyn Disk) -> Result<T, member::Fault> + Send + 'static,
) -> Option<T> {
    let disk = disk.clone();
    let done = tokio::task::spawn_blocking(move || step(&disk)).await.ok()?;
    done.inspect_err(|error| tracing::warn!(%error, "cannot update a marker in the data directory")).ok()
}

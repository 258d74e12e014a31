//! Temporary files, and work that blocks. The files have no name, so no secret outlives a killed process.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::Error;

/// `$TMPDIR`, or else `/var/tmp`. Unlike `/tmp`, that is on a disk.
pub fn default_temp_dir() -> PathBuf {
    let given = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    given.or_else(|| Some(PathBuf::from("/var/tmp")).filter(|dir| dir.is_dir())).unwrap_or_else(std::env::temp_dir)
}

pub(crate) fn file(dir: &Path) -> Result<File, Error> {
    tempfile::tempfile_in(dir).map_err(failed(dir))
}

/// For `map_err` on a temporary file in `dir`.
pub(crate) fn failed(dir: &Path) -> impl Fn(std::io::Error) -> Error {
    Error::file("use a temporary file in --temp-dir", dir)
}

pub(crate) fn free_bytes(file: &File) -> u64 {
    rustix::fs::fstatvfs(file).map_or(u64::MAX, |space| space.f_bavail.saturating_mul(space.f_frsize))
}

/// Runs `work` on another thread.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

//! The `--wal-dir` directory of a restore in progress.
//!
//! ```text
//!   WAL-DIR/restore.partial   marker with the path of the data directory, removed at commit
//!   WAL-DIR/log
//! ```
//!
//! A leftover marker means that a restore was killed. The next restore into the same data directory then removes the
//! directory. Without a marker, only the process that created the directory removes it.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use disk::{Disk, OpenMode, OsDisk};

use crate::Error;

/// The file that marks the directory as part of an unfinished restore.
const MARKER: &str = "restore.partial";

/// The log directory of an unfinished restore. Removed when dropped.
pub(super) struct WalDir {
    pub(super) dir: PathBuf,
    is_kept: bool,
}

/// Refuses an existing directory, unless it was left behind by a killed restore into `data_dir`.
pub(super) fn check_free(dir: &Path, data_dir: &Path) -> Result<(), Error> {
    if dir.exists() && !is_left_over(dir, data_dir) { Err(taken(dir)) } else { Ok(()) }
}

impl WalDir {
    /// Creates the directory, which must be missing or left over. The caller holds the lock of `data_dir`.
    pub(super) fn create(dir: PathBuf, data_dir: &Path) -> Result<WalDir, Error> {
        if is_left_over(&dir, data_dir) {
            remove(&dir).map_err(Error::file("remove", &dir))?;
        }
        if let Some(parent) = dir.parent() {
            OsDisk::new(parent).map_err(Error::file("mkdir", parent))?;
        }
        // Fails if it exists: then it belongs to another process.
        fs::create_dir(&dir).map_err(|error| match error.kind() {
            std::io::ErrorKind::AlreadyExists => taken(&dir),
            _ => Error::file("mkdir", &dir)(error),
        })?;
        let made = WalDir { dir, is_kept: false };
        made.mark(data_dir).map_err(Error::file("write", &made.dir))?;
        Ok(made)
    }

    fn mark(&self, data_dir: &Path) -> std::io::Result<()> {
        fs::set_permissions(&self.dir, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
        let disk = OsDisk::new(&self.dir)?;
        let file = disk.open(MARKER, OpenMode::Create)?;
        file.write_at(0, &[std::path::absolute(data_dir)?.as_os_str().as_bytes()])?;
        file.sync()?;
        disk.sync_dir("")?;
        self.dir.parent().map_or(Ok(()), |parent| fs::File::open(parent)?.sync_all())
    }

    /// The path of the log.
    pub(super) fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// Removes the marker. Must precede the commit, so that a committed log is never mistaken for a leftover.
    pub(super) fn unmark(&self) -> Result<(), Error> {
        let disk = OsDisk::new(&self.dir).map_err(Error::file("open", &self.dir))?;
        disk.remove(MARKER).and_then(|()| disk.sync_dir("")).map_err(Error::file("remove", &self.dir.join(MARKER)))
    }

    /// Keeps the directory after the commit.
    pub(super) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for WalDir {
    fn drop(&mut self) {
        if !self.is_kept {
            // If this fails, the next restore cleans up.
            let _ = remove(&self.dir);
        }
    }
}

/// Removes the log before the marker, so that an interrupted removal is still recognized.
fn remove(dir: &Path) -> std::io::Result<()> {
    match fs::remove_dir_all(dir.join("log")) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        _ => fs::remove_dir_all(dir),
    }
}

fn is_left_over(dir: &Path, data_dir: &Path) -> bool {
    let Ok(data_dir) = std::path::absolute(data_dir) else { return false };
    fs::read(dir.join(MARKER)).is_ok_and(|owner| owner == data_dir.as_os_str().as_bytes())
}

fn taken(dir: &Path) -> Error {
    Error::Refused(format!("wal-dir {:?} exists", dir.display().to_string()))
}

//! The directory of `--wal-dir` while a restore is not finished.
//!
//! ```text
//!   WAL-DIR/restore.partial   the data directory that the log is for, until the log counts
//!   WAL-DIR/log
//! ```
//!
//! The file says that a restore has made the directory and was killed: the next one into the same data directory removes both.
//! A directory without it is never removed, except by the process that has made it.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use disk::{Disk, DiskFile, OpenMode, OsDisk};

use crate::Error;

/// The file that marks the directory as part of an unfinished restore.
const MARKER: &str = "restore.partial";

/// See the module. Removed when dropped.
pub(super) struct WalDir {
    dir: PathBuf,
    is_kept: bool,
}

/// Refuses a directory that exists, unless a killed restore into `data_dir` has left it.
pub(super) fn check_free(dir: &Path, data_dir: &Path) -> Result<(), Error> {
    if dir.exists() && !is_left_over(dir, data_dir) { Err(taken(dir)) } else { Ok(()) }
}

impl WalDir {
    /// Makes the directory, which must be missing or left over. The caller holds the lock of `data_dir`.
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

    /// Where the log goes.
    pub(super) fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// Comes before the log counts, so that no log that counts is ever taken for one that is left over.
    pub(super) fn unmark(&self) -> Result<(), Error> {
        let disk = OsDisk::new(&self.dir).map_err(Error::file("open", &self.dir))?;
        disk.remove(MARKER).and_then(|()| disk.sync_dir("")).map_err(Error::file("remove", &self.dir.join(MARKER)))
    }

    /// The log counts now.
    pub(super) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for WalDir {
    fn drop(&mut self) {
        if !self.is_kept {
            // What cannot be removed goes with the next restore.
            let _ = remove(&self.dir);
        }
    }
}

/// The log goes first: until it is gone, the directory has to say what it is.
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

//! The temporary file of a snapshot download.

use std::path::{Path, PathBuf};
use std::{fs, io};

use tokio::fs::{File, OpenOptions};
use tokio::io::AsyncWriteExt;

use crate::fail::{Exit, Failure, Result};
use crate::process::system_error;

/// A snapshot contains all keys, so only the owner may read it.
const MODE: u32 = 0o600;

/// A file with the suffix `.part`. Removed on drop, unless it was renamed.
pub struct Part {
    file: File,
    path: PathBuf,
    target: PathBuf,
}

impl Part {
    /// Creates the file, or truncates one from an earlier attempt.
    pub async fn create(target: PathBuf) -> Result<Part> {
        if target.is_dir() {
            return Err(failed(format!("could not save to {}: it is a directory", target.display())));
        }
        let mut path = target.clone().into_os_string();
        path.push(".part");
        let path = PathBuf::from(path);
        let opened = OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(&path).await;
        let file = opened.map_err(|error| {
            let path = path.display();
            failed(format!("could not open {path} (open {path}: {})", system_error(&error)))
        })?;
        Ok(Part { file, path, target })
    }

    /// The temporary path, for messages.
    pub fn shown(&self) -> String {
        self.path.display().to_string()
    }

    /// Appends bytes. An error may come from an earlier write.
    pub async fn write(&mut self, bytes: &[u8]) -> std::result::Result<(), String> {
        let written = self.file.write_all(bytes).await;
        written.map_err(|error| self.error("write", &error))
    }

    /// Makes the data durable.
    pub async fn sync(&mut self) -> Result<()> {
        // Only a flush reports an error of the last write.
        let flushed = self.file.flush().await;
        flushed.map_err(|error| failed(format!("could not write snapshot: {}", self.error("write", &error))))?;
        let synced = self.file.sync_all().await;
        synced.map_err(|error| failed(format!("could not fsync snapshot: {}", self.error("sync", &error))))
    }

    /// Renames the file to its target, replacing an existing file.
    pub fn finish(self) -> Result<()> {
        let renamed = fs::rename(&self.path, &self.target);
        renamed.map_err(|error| {
            let (from, to) = (self.path.display(), self.target.display());
            failed(format!("could not rename {from} to {to} (rename {from} {to}: {})", system_error(&error)))
        })?;
        // Ignore errors: not every file system can sync a directory, and the file's data is already durable.
        drop(sync_directory(&self.target));
        Ok(())
    }

    fn error(&self, step: &str, error: &io::Error) -> String {
        format!("{step} {}: {}", self.path.display(), system_error(error))
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        // After `finish`, the file no longer exists.
        drop(fs::remove_file(&self.path));
    }
}

/// Makes a rename durable.
fn sync_directory(file: &Path) -> io::Result<()> {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    fs::File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

fn failed(why: String) -> Failure {
    Failure::new(Exit::Interrupted, why)
}

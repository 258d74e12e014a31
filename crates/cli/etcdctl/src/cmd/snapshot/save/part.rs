//! The temporary file of a snapshot download.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use cmdline::fail::{Exit, Failure, Result};
use syntax::go::system_error;
use tokio::fs::{File, OpenOptions};
use tokio::io::{AsyncWriteExt, BufWriter};
use tokio::task::JoinHandle;

/// A snapshot contains all keys, so only the owner may read it.
const MODE: u32 = 0o600;
/// Smaller chunks are collected, because each write is passed to another thread.
const BUFFER_BYTES: usize = 128 << 10;
/// A background sync starts after this many bytes, so that the disk works during the download.
const SYNC_BYTES: usize = 16 << 20;

/// A file with the suffix `.part`. Removed on drop, unless it was renamed.
pub struct Part {
    file: BufWriter<File>,
    /// The latest background sync, and the bytes written since it began.
    syncing: Option<JoinHandle<io::Result<()>>>,
    unsynced_bytes: usize,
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
        Ok(Part { file: BufWriter::with_capacity(BUFFER_BYTES, file), syncing: None, unsynced_bytes: 0, path, target })
    }

    /// The temporary path, for messages.
    pub fn shown(&self) -> String {
        self.path.display().to_string()
    }

    /// Appends bytes. An error may come from an earlier write.
    pub async fn write(&mut self, bytes: &[u8]) -> std::result::Result<(), String> {
        let written = self.file.write_all(bytes).await;
        written.map_err(|error| self.error("write", &error))?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes >= SYNC_BYTES && self.syncing.as_ref().is_none_or(JoinHandle::is_finished) {
            self.begin_sync().await.map_err(|error| self.error("sync", &error))?;
        }
        Ok(())
    }

    async fn begin_sync(&mut self) -> io::Result<()> {
        self.end_sync().await?;
        let file = self.file.get_ref().try_clone().await?;
        self.syncing = Some(tokio::spawn(async move { file.sync_data().await }));
        self.unsynced_bytes = 0;
        Ok(())
    }

    /// Waits for the background sync. Its result matters, because a later sync would not repeat its error.
    async fn end_sync(&mut self) -> io::Result<()> {
        match self.syncing.take() {
            Some(syncing) => syncing.await?,
            None => Ok(()),
        }
    }

    /// Makes the data durable.
    pub async fn sync(&mut self) -> Result<()> {
        // Only a flush reports an error of the last write.
        let flushed = self.file.flush().await;
        flushed.map_err(|error| failed(format!("could not write snapshot: {}", self.error("write", &error))))?;
        let synced = self.end_sync().await.and(self.file.get_ref().sync_all().await);
        synced.map_err(|error| failed(format!("could not fsync snapshot: {}", self.error("sync", &error))))
    }

    /// Moves the target aside, and returns its new name. It may be the last good backup. One that this file continues is
    /// not kept, so that a job which repeats during an outage does not fill the disk.
    ///
    /// `is_routine` says that every run of the job has this doubt. Without evidence, only the first file is then kept.
    pub fn keep_better_target(&self, is_routine: bool) -> Result<Option<PathBuf>> {
        let has_data = fs::metadata(&self.target).is_ok_and(|it| it.is_file() && it.len() > 0);
        let name = |number: u64| self.target.with_added_extension(format!("kept-{number}"));
        if !has_data || self.continues_target().unwrap_or_else(|| is_routine && name(1).exists()) {
            return Ok(None);
        }
        let kept = (1..u64::MAX).map(name).find(|name| !name.exists()).expect("a directory has fewer files");
        rename(&self.target, &kept).map(|()| Some(kept))
    }

    /// Whether this file has all changes of the target. `None` if a compaction has removed the evidence.
    fn continues_target(&self) -> Option<bool> {
        let (files, at_once) = ([&self.target, &self.path], Some(Duration::ZERO));
        let [Ok(old), Ok(new)] = files.map(|path| offline::status(path, at_once)) else { return Some(false) };
        if old.revision >= new.revision {
            return Some(old == new);
        }
        // A higher revision can belong to another history.
        let [Ok(old), Ok(new)] = files.map(|path| offline::hash_kv(path, old.revision.max(1), at_once)) else {
            return None;
        };
        (old.compact_revision == new.compact_revision).then_some(old.hash == new.hash)
    }

    /// Renames the file to its target, replacing an existing file.
    pub fn finish(self) -> Result<()> {
        rename(&self.path, &self.target)?;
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

fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).map_err(|error| {
        let (from, to) = (from.display(), to.display());
        failed(format!("could not rename {from} to {to} (rename {from} {to}: {})", system_error(&error)))
    })
}

/// Makes a rename durable.
fn sync_directory(file: &Path) -> io::Result<()> {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    fs::File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

fn failed(why: String) -> Failure {
    Failure::new(Exit::Interrupted, why)
}

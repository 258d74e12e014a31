//! Open directories, and the system calls that take a path relative to one.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Stat};

/// Holds a directory for this process until dropped.
#[derive(Debug)]
pub struct DirectoryLock {
    directory: Arc<File>,
}

impl DirectoryLock {
    pub(super) fn take(directory: Arc<File>) -> io::Result<DirectoryLock> {
        match directory.try_lock() {
            Ok(()) => Ok(DirectoryLock { directory }),
            Err(TryLockError::WouldBlock) => {
                Err(io::Error::new(io::ErrorKind::ResourceBusy, "it is already in use by another process"))
            }
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for DirectoryLock {
    /// Closing the file is not enough: a forked child process holds a copy of the descriptor until it calls exec.
    fn drop(&mut self) {
        // If this fails, the lock is released when the last descriptor is closed.
        let _ = self.directory.unlock();
    }
}

/// A path relative to an open directory.
#[derive(Debug, Clone)]
pub(super) struct At {
    /// `None` is the working directory.
    pub base: Option<Arc<File>>,
    /// The path under which `base` was opened.
    pub base_path: PathBuf,
    /// Empty for `base` itself.
    pub below: PathBuf,
}

impl At {
    /// A path as the operator gave it.
    pub fn path(path: &Path) -> At {
        At { base: None, base_path: PathBuf::new(), below: path.to_owned() }
    }

    /// Another path relative to the same directory.
    pub fn with(&self, below: impl Into<PathBuf>) -> At {
        At { below: below.into(), ..self.clone() }
    }

    /// An entry of this directory.
    pub fn join(&self, name: &str) -> At {
        self.with(self.below.join(name))
    }

    /// The path that the operator knows. It may lead elsewhere by now.
    pub fn shown(&self) -> PathBuf {
        if self.is_base() { self.base_path.clone() } else { self.base_path.join(&self.below) }
    }

    pub fn is_base(&self) -> bool {
        self.below.as_os_str().is_empty()
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        self.base.as_ref().map_or(CWD, |base| base.as_fd())
    }

    pub fn name(&self) -> &Path {
        if self.is_base() { Path::new(".") } else { &self.below }
    }

    pub fn open(&self, flags: OFlags) -> io::Result<File> {
        let open = || rustix::fs::openat(self.fd(), self.name(), flags | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR);
        Ok(rustix::io::retry_on_intr(open)?.into())
    }

    /// Needs no further descriptor if the directory is already open.
    pub fn directory(&self) -> io::Result<Arc<File>> {
        match &self.base {
            Some(base) if self.is_base() => Ok(base.clone()),
            _ => self.open(OFlags::DIRECTORY).map(Arc::new),
        }
    }

    /// The names in this directory, sorted.
    pub fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in rustix::fs::Dir::new(self.open(OFlags::DIRECTORY)?)? {
            // Quorate creates only UTF-8 names.
            match entry?.file_name().to_str() {
                Ok("." | "..") | Err(_) => {}
                Ok(name) => names.push(name.to_owned()),
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    /// Follows symbolic links.
    pub fn stat(&self) -> io::Result<Stat> {
        Ok(rustix::fs::statat(self.fd(), self.name(), AtFlags::empty())?)
    }

    pub fn is_dir(&self) -> bool {
        self.stat().is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_dir())
    }

    /// The target, if this is a symbolic link.
    pub fn link(&self) -> Option<PathBuf> {
        let target = rustix::fs::readlinkat(self.fd(), self.name(), Vec::new()).ok()?;
        Some(<std::ffi::OsString as std::os::unix::ffi::OsStringExt>::from_vec(target.into_bytes()).into())
    }

    pub fn rename(&self, to: &At) -> io::Result<()> {
        Ok(rustix::fs::renameat(self.fd(), self.name(), to.fd(), to.name())?)
    }

    pub fn remove(&self) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(self.fd(), self.name(), AtFlags::empty())?)
    }

    pub fn remove_if_exists(&self) -> io::Result<()> {
        self.remove().or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    pub fn parent(&self) -> At {
        self.with(self.below.parent().unwrap_or(Path::new("")))
    }

    pub fn sync_directory(&self) -> io::Result<()> {
        self.directory()?.sync_all().map_err(not_synced)
    }

    /// Creates this directory and its missing parents with mode 0700, and syncs the parent of each. An error comes with
    /// the directory that it concerns.
    pub fn make_directories(&self) -> Result<(), (PathBuf, io::Error)> {
        if self.is_base() || self.is_dir() {
            return Ok(());
        }
        let parent = self.parent();
        parent.make_directories()?;
        match rustix::fs::mkdirat(self.fd(), self.name(), Mode::RWXU) {
            Ok(()) => {}
            // It was created concurrently.
            Err(rustix::io::Errno::EXIST) if self.is_dir() => {}
            Err(error) => return Err((self.shown(), error.into())),
        }
        parent.sync_directory().map_err(|error| (parent.shown(), error))
    }
}

/// Whether two paths resolve to the same existing directory, through any links and mounts.
pub fn is_same_directory(one: &Path, other: &Path) -> bool {
    let inode = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    matches!((inode(one), inode(other)), (Ok(one), Ok(other)) if one == other)
}

/// Converts a sync error so that it never counts as a full disk, which callers would retry.
pub(super) fn not_synced(error: io::Error) -> io::Error {
    match crate::is_full(&error) {
        true => io::Error::other(format!("cannot be synced: {error}")),
        false => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error_path::named;

    #[test]
    fn a_failed_sync_is_not_reported_as_a_full_disk() {
        for kind in [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded] {
            assert!(crate::is_full(&named(None, "member/log", kind.into())));
            let error = named(None, "member/log", not_synced(kind.into()));
            assert!(
                !crate::is_full(&error) && error.to_string().starts_with("member/log: cannot be synced: "),
                "{error}"
            );
        }
        assert_eq!(not_synced(io::ErrorKind::InvalidInput.into()).kind(), io::ErrorKind::InvalidInput);
    }

    #[test]
    fn a_lock_is_released_although_a_child_holds_its_file() {
        let scratch = tempfile::tempdir().unwrap();
        let take = || DirectoryLock::take(At::path(scratch.path()).directory().unwrap());
        let lock = take().unwrap();
        let inherited = lock.directory.try_clone().unwrap();
        take().unwrap_err();
        drop(lock);
        take().unwrap();
        drop(inherited);
    }
}

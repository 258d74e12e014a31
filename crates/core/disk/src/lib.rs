//! File access for the crates in `core/`, which have no other.
//!
//! [`Disk`] is a small synchronous trait. [`OsDisk`] implements it on a directory. [`SimDisk`] implements it in memory
//! and injects seeded faults: lost and torn unsynced writes, and corruption. [`Overlay`] reads files without changing
//! them. The [`segment`] format of both logs is built on this trait; `docs/format.md` specifies it.
//!
//! Callers use `dyn Disk`, so that their code is compiled once for all disks.
//!
//! This crate must never start a thread, read a clock, use the system's random source, or interpret frames.

mod error_path;
mod lenient;
mod os;
mod overlay;
pub mod segment;
mod sim;

pub use error_path::{PathAndReason, path_and_reason};
pub use lenient::LenientFile;
pub use os::{
    BackgroundGuard, BackgroundJob, BackgroundWork, Change, DirectoryLock, Mirror, OsDisk, if_cached, is_same_directory,
};
pub use overlay::Overlay;
pub use segment::{
    Ending, Frame, Gap, LogKind, Lost, Scanned, SegmentError, SegmentHeader, SegmentPosition, SegmentReader,
    SegmentScanner, SegmentWriter, Tail,
};
pub use sim::{SimDisk, SimFaults, SimStats};

use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

/// Whether the disk is full or the user's quota is exceeded. Such an operation may be retried when space is free. No
/// other code classifies these errors.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether a read has failed because the data is lost: the device reports a bad sector, or the file system a wrong
/// checksum. For a write or a sync, the same errors say nothing about the data in the file.
pub fn is_unreadable(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(path_and_reason("", error).reason), Some(Errno::IO | Errno::BADMSG))
}

/// How [`Disk::open`] opens a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, for reading only.
    Read,
    /// An existing file, for reading and writing.
    ReadWrite,
    /// A file that must not exist yet (`AlreadyExists` otherwise), for reading and writing, empty.
    Create,
}

/// What [`DiskFile::allocate`] has added to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allocation {
    /// Reserved blocks that are overwritten in place. The sync after the first write to each also commits the file
    /// system's journal, which [`DiskFile::fill`] can do for many at once.
    Fillable,
    /// Nothing, a hole, or blocks whose filling would save nothing or use up their reservation.
    Other,
}

/// A directory tree. Paths are relative to its root, `/`-separated, without `.`, `..` or empty parts ("wal/0000.seg");
/// the empty path names the root in [`Disk::list`] and [`Disk::sync_dir`].
///
/// Durability: a file's contents are durable after [`DiskFile::sync`]. A creation, rename or removal is durable after
/// [`Disk::sync_dir`] of the directory (of both, for a rename across directories). A directory is durable when
/// `create_dir` returns.
///
/// Any operation that needs space can fail with a full disk ([`is_full`]), including file creation. A failed sync is
/// never reported that way, because it must not be retried.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// Another handle of the same disk, for a value that outlives the call.
    fn shared(&self) -> Arc<dyn Disk>;

    /// Opens the file at `path`. A missing file is `NotFound` (a missing directory too).
    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;

    /// Renames a file or a symbolic link (not a directory), replacing any file at `to`.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Open handles remain usable.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// Removes a file if it exists.
    fn remove_if_exists(&self, path: &str) -> io::Result<()> {
        match self.remove(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    }

    /// The free space for files below `dir`, in bytes; `None` if unknown. A quota may allow less.
    fn free_bytes(&self, dir: &str) -> io::Result<Option<u64>>;

    /// The names (not paths) of the files and directories directly in `dir`, sorted. A missing directory is `NotFound`.
    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents, durably. Succeeds if it already exists.
    fn create_dir(&self, dir: &str) -> io::Result<()>;

    /// Removes an empty directory, durably.
    fn remove_dir(&self, dir: &str) -> io::Result<()>;

    /// Makes the directory entries of `dir` durable.
    fn sync_dir(&self, dir: &str) -> io::Result<()>;

    /// Whether there is a file or directory at `path`.
    fn exists(&self, path: &str) -> io::Result<bool>;

    /// Whether syncs have an effect. See [`OsDisk::without_sync`].
    fn syncs(&self) -> bool {
        true
    }

    /// False if [`DiskFile::allocate`] is known to have no effect.
    fn may_preallocate(&self) -> bool {
        false
    }
}

/// Implements [`DiskFile::read_to_vec`] for any file.
fn read_to_zeroed(file: &(impl DiskFile + ?Sized), offset: u64, len: usize, out: &mut Vec<u8>) -> io::Result<usize> {
    let start = out.len();
    out.resize(start + len, 0);
    let count = file.read_at(offset, &mut out[start..])?;
    out.truncate(start + count);
    Ok(count)
}

/// An open file. One owner writes; anyone may read at the same time.
pub trait DiskFile: fmt::Debug + Send + Sync + 'static {
    /// Reads from `offset` and returns the number of bytes read. A read is short only at the end of the file.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Like [`DiskFile::read_at`], but appends up to `len` bytes to `out`.
    fn read_to_vec(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> io::Result<usize> {
        read_to_zeroed(self, offset, len, out)
    }

    /// Whether a read at `offset` is known to wait for the device.
    fn is_uncached(&self, _offset: u64) -> bool {
        false
    }

    /// Announces a read, so that the device can serve several at once. This is only an optimization.
    fn prefetch(&self, _offset: u64, _len: u64) {}

    /// Writes the parts one after the other from `offset` on, in one call to the operating system. Writing beyond the
    /// end fills the gap with zeros. After an error any part of the bytes may have been written.
    fn write_at(&self, offset: u64, data: &[&[u8]]) -> io::Result<()>;

    /// Makes all writes durable (`fdatasync`). After an error, unsynced data may never become durable, even if a later
    /// sync succeeds, so the caller must stop.
    fn sync(&self) -> io::Result<()>;

    /// Preallocates the file to `len` bytes, so that later syncs need not update its length. The new part reads as
    /// zeros. This is only an optimization; an error loses no data.
    fn allocate(&self, _len: u64) -> io::Result<Allocation> {
        Ok(Allocation::Other)
    }

    /// Writes zeros over [fillable](Allocation::Fillable) bytes that hold no data. Durable after `sync`.
    fn fill(&self, _range: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Turns such bytes into a hole, which frees their space. The length of the file stays.
    fn deallocate(&self, _range: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Truncates or zero-extends the file to `len` bytes. Durable after `sync`.
    fn truncate(&self, len: u64) -> io::Result<()>;

    /// The file's length in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// The directory that holds `path`; empty for the root.
pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

/// Whether an operation accepts the empty path, which is the root directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Root {
    Allowed,
    Refused,
}

/// Refuses a path that could leave the root or has more than one spelling.
fn check_path(path: &str, root: Root) -> io::Result<()> {
    if path.is_empty() && root == Root::Allowed {
        return Ok(());
    }
    let odd = |part: &str| part.is_empty() || part == "." || part == ".." || part.contains('\0');
    if path.split('/').any(odd) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("not a plain relative path: {path:?}")));
    }
    Ok(())
}

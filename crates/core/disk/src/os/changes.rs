//! Detects that another program has moved, replaced, deleted or overwritten the files of a disk.
//!
//! A name is compared with the open descriptor, and both are read at the time of the check. Stored inode numbers are
//! not used, because overlay and network file systems may change them. Link counts and times are not used, because
//! backups change them. An error that does not prove a change, such as a timeout, is ignored.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use super::directory::At;

/// The length of a [`Sample`]. It covers the header of a frame, with its checksum.
const SAMPLE_BYTES: usize = 24;
/// The number of writes to a file that are sampled between two checks: the first ones, and the latest.
const SAMPLES_MAX: usize = 16;

/// A change by another program. Paths are those under which the files were opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// The path of a directory leads nowhere. The files are intact.
    DirectoryMoved {
        /// The old path.
        path: PathBuf,
        /// The present path, if the system reports it.
        now: Option<PathBuf>,
    },
    /// The path of a directory leads to another one. The files are intact.
    DirectoryReplaced {
        /// The old path.
        path: PathBuf,
        /// The present path, if the system reports it.
        now: Option<PathBuf>,
    },
    /// A file is no longer in its directory.
    FileDeleted(PathBuf),
    /// Another file has the name of a file.
    FileReplaced(PathBuf),
    /// A file no longer contains what was written to it.
    FileOverwritten(PathBuf),
}

/// The first bytes of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Sample {
    offset: u64,
    bytes: [u8; SAMPLE_BYTES],
}

/// An open file with samples of its latest writes.
#[derive(Debug)]
pub(super) struct Sampled {
    pub file: File,
    /// In ascending order of offset.
    samples: Mutex<Vec<Sample>>,
}

impl Sampled {
    pub fn new(file: File) -> Sampled {
        Sampled { file, samples: Mutex::default() }
    }

    pub fn write_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let Some(first) = parts.first() else { return Ok(()) };
        self.forget_from(offset);
        match parts {
            [one] => self.file.write_all_at(one, offset)?,
            many => write_gathered(&self.file, offset, many)?,
        }
        if let Some(&bytes) = first.first_chunk() {
            let mut samples = self.samples.lock();
            samples.truncate(SAMPLES_MAX - 1);
            samples.push(Sample { offset, bytes });
        }
        Ok(())
    }

    pub fn truncate(&self, len: u64) -> io::Result<()> {
        self.forget_from(len);
        self.file.set_len(len)
    }

    fn forget_from(&self, offset: u64) {
        let mut samples = self.samples.lock();
        while samples.pop_if(|sample| sample.offset + SAMPLE_BYTES as u64 > offset).is_some() {}
    }

    /// Reads the samples back. Files are only appended to, so an older copy lacks the latest sample. That one is kept
    /// for the next check.
    fn is_overwritten(&self) -> bool {
        let differs = |sample: &Sample| {
            let mut found = [0; SAMPLE_BYTES];
            match self.file.read_exact_at(&mut found, sample.offset) {
                Ok(()) => found != sample.bytes,
                Err(error) => error.kind() == io::ErrorKind::UnexpectedEof,
            }
        };
        // The writer must not wait for these reads.
        let taken = self.samples.lock().clone();
        let suspect = taken.iter().find(|sample| differs(sample));
        let mut samples = self.samples.lock();
        match (suspect, taken.last()) {
            // The writer may have truncated the file meanwhile.
            (Some(suspect), _) => return samples.contains(suspect) && differs(suspect),
            (None, Some(latest)) => samples.retain(|sample| sample.offset >= latest.offset),
            (None, None) => {}
        }
        false
    }
}

/// Writes all parts in order, usually with one system call.
fn write_gathered(file: &File, mut offset: u64, parts: &[&[u8]]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> =
        parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        let count = rustix::io::retry_on_intr(|| rustix::io::pwritev(file, rest, offset))?;
        if count == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(&mut rest, count);
        offset += count as u64;
    }
    Ok(())
}

/// A file that must exist. It can be compared only while it is open.
pub(super) type Known = Arc<Weak<Sampled>>;

/// The files that a disk has opened and not removed, by path.
#[derive(Debug, Default)]
pub(super) struct KnownFiles(Mutex<BTreeMap<String, Known>>);

impl KnownFiles {
    /// Records an opened file. A reader does not displace a file that is still open.
    pub fn opened(&self, path: &str, file: &Arc<Sampled>, writes: bool) {
        let mut files = self.0.lock();
        if writes || files.get(path).is_none_or(|known| known.strong_count() == 0) {
            files.insert(path.to_owned(), Arc::new(Arc::downgrade(file)));
        }
    }

    /// Must precede the removal or rename of a file.
    pub fn take(&self, path: &str) -> Option<Known> {
        self.0.lock().remove(path)
    }

    /// Must follow the rename of a file.
    pub fn put(&self, path: &str, known: Option<Known>) {
        self.0.lock().extend(known.map(|known| (path.to_owned(), Arc::new(Weak::clone(&known)))));
    }

    /// The first change among the files for which `locate` returns a place.
    pub fn find_change(&self, locate: impl Fn(&str) -> Option<At>) -> Option<Change> {
        let files = self.0.lock().clone();
        files.iter().find_map(|(path, known)| {
            let change = file_change(&locate(path)?, known.upgrade().as_deref())?;
            // The disk itself may have removed or renamed the file meanwhile.
            self.0.lock().get(path).is_some_and(|still| Arc::ptr_eq(still, known)).then_some(change)
        })
    }
}

fn file_change(at: &At, open: Option<&Sampled>) -> Option<Change> {
    match leads_to(at, open.map(|open| &open.file)) {
        Lookup::Nothing => Some(Change::FileDeleted(at.shown())),
        Lookup::Other => Some(Change::FileReplaced(at.shown())),
        Lookup::Same => open?.is_overwritten().then(|| Change::FileOverwritten(at.shown())),
    }
}

/// Checks that `path` still leads to an open directory.
pub(super) fn directory_change(path: &Path, directory: &File) -> Option<Change> {
    let now = || os::path_of(directory).filter(|now| matches!(leads_to(&At::path(now), Some(directory)), Lookup::Same));
    match leads_to(&At::path(path), Some(directory)) {
        Lookup::Nothing => Some(Change::DirectoryMoved { path: path.to_owned(), now: now() }),
        Lookup::Other => Some(Change::DirectoryReplaced { path: path.to_owned(), now: now() }),
        Lookup::Same => None,
    }
}

/// What a name leads to, compared with an open file.
enum Lookup {
    Nothing,
    Other,
    /// Also if that is unknown.
    Same,
}

fn leads_to(at: &At, open: Option<&File>) -> Lookup {
    use io::ErrorKind::{NotADirectory, NotFound, StaleNetworkFileHandle};
    match (at.stat(), open.map(rustix::fs::fstat)) {
        (Err(error), _) if matches!(error.kind(), NotFound | NotADirectory | StaleNetworkFileHandle) => Lookup::Nothing,
        (Ok(named), Some(Ok(open))) if (named.st_dev, named.st_ino) != (open.st_dev, open.st_ino) => Lookup::Other,
        // Another machine has replaced the file.
        (Ok(_), Some(Err(rustix::io::Errno::STALE))) => Lookup::Other,
        _ => Lookup::Same,
    }
}

//! A disk backed by a directory in the operating system's file system.
//!
//! Directories are created with mode 0700 and files with 0600, even if the umask allows more, so that only the owner
//! can read keys. Methods are thin wrappers of system calls that add the path to errors.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error_path::named;
use crate::{Disk, DiskFile, OpenMode, check_path};

/// The files below one root directory.
#[derive(Debug, Clone)]
pub struct OsDisk {
    root: Arc<PathBuf>,
    /// Subdirectories that are mapped to other paths.
    mapped: Arc<Vec<(String, PathBuf)>>,
    /// False if syncs are skipped.
    syncs: bool,
}

/// An open file of an [`OsDisk`].
#[derive(Debug)]
pub struct OsFile {
    file: File,
    root: Arc<PathBuf>,
    /// Relative to the root.
    path: String,
    syncs: bool,
}

/// Holds a data directory for this process until dropped.
#[derive(Debug)]
pub struct DirectoryLock {
    directory: File,
}

impl Drop for DirectoryLock {
    /// Closing the file is not enough: a forked child process holds a copy of the descriptor until it calls exec.
    fn drop(&mut self) {
        // If this fails, the lock is released when the last descriptor is closed.
        let _ = self.directory.unlock();
    }
}

impl OsDisk {
    /// Opens the disk at `root`, creating the directory if it is missing.
    pub fn new(root: impl AsRef<Path>) -> io::Result<OsDisk> {
        let root = root.as_ref().to_path_buf();
        let root = Arc::new(root);
        make_directories(&root, Some(&root))?;
        Ok(OsDisk { root, mapped: Arc::default(), syncs: true })
    }

    /// Disables syncs. A power loss may then lose any data.
    pub fn without_sync(self) -> OsDisk {
        OsDisk { syncs: false, ..self }
    }

    /// Maps the subdirectory `dir` to the path `place`.
    pub fn with_directory(mut self, dir: &str, place: PathBuf) -> OsDisk {
        Arc::make_mut(&mut self.mapped).push((dir.to_owned(), place));
        self
    }

    /// Creates a symbolic link below the root to a mapped directory ([`OsDisk::with_directory`]), so that it can be
    /// found without the mapping. Replaces another link or an empty directory. Does nothing if both paths are already
    /// the same directory, as with a bind mount. Durable when this returns.
    pub fn link_directory(&self, dir: &str) -> io::Result<()> {
        let (link, place) = (self.root.join(dir), self.full(dir, false)?);
        let is_linked = fs::read_link(&link).is_ok_and(|target| target == place);
        if link == place || is_linked || (!link.is_symlink() && is_same_directory(&link, &place)) {
            return Ok(());
        }
        let Some(parent) = link.parent() else { return Ok(()) };
        make_directories(parent, Some(&self.root))?;
        let with_path = self.with_path(dir);
        if link.is_dir() && !link.is_symlink() {
            fs::remove_dir(&link).map_err(&with_path)?;
        }
        let new = link.with_extension("new");
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(with_path(error)),
            _ => {}
        }
        std::os::unix::fs::symlink(&place, &new).and_then(|()| fs::rename(&new, &link)).map_err(&with_path)?;
        sync_directory(parent).map_err(with_path)
    }

    /// The root directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Takes the advisory exclusive lock of a data directory (created if missing) until the returned guard is dropped.
    /// Another holder, in this or another process, gives `ResourceBusy`.
    pub fn lock(directory: impl AsRef<Path>) -> io::Result<DirectoryLock> {
        let path = directory.as_ref();
        let root = Arc::new(path.to_path_buf());
        make_directories(path, Some(&root))?;
        let with_path = |error| named(Some(&root), "", error);
        let directory = File::open(path).map_err(with_path)?;
        match directory.try_lock() {
            Ok(()) => Ok(DirectoryLock { directory }),
            Err(TryLockError::WouldBlock) => {
                Err(with_path(io::Error::new(io::ErrorKind::ResourceBusy, "it is already in use by another process")))
            }
            Err(TryLockError::Error(error)) => Err(with_path(error)),
        }
    }

    fn full(&self, path: &str, root_allowed: bool) -> io::Result<PathBuf> {
        check_path(path, root_allowed)?;
        let mapped = self.mapped.iter().find_map(|(dir, place)| match path.strip_prefix(dir.as_str())? {
            "" => Some(place.clone()),
            below => Some(place.join(below.strip_prefix('/')?)),
        });
        Ok(match mapped {
            Some(full) => full,
            None if path.is_empty() => self.root.to_path_buf(),
            None => self.root.join(path),
        })
    }

    /// Returns a function that adds `path` to an error.
    fn with_path(&self, path: &str) -> impl Fn(io::Error) -> io::Error {
        move |error| named(Some(&self.root), path, error)
    }
}

impl Disk for OsDisk {
    type File = OsFile;

    fn open(&self, path: &str, mode: OpenMode) -> io::Result<OsFile> {
        let full = self.full(path, false)?;
        let mut options = OpenOptions::new();
        options.read(true).mode(0o600);
        match mode {
            OpenMode::Read => &mut options,
            OpenMode::ReadWrite => options.write(true),
            OpenMode::Create => options.write(true).create_new(true),
        };
        let file = options.open(&full).map_err(self.with_path(path))?;
        // The operating system allows opening a directory for reading; `Disk` does not.
        if file.metadata().map_err(self.with_path(path))?.is_dir() {
            return Err(self.with_path(path)(io::ErrorKind::IsADirectory.into()));
        }
        Ok(OsFile { file, root: self.root.clone(), path: path.to_owned(), syncs: self.syncs })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (full, to) = (self.full(from, false)?, self.full(to, false)?);
        if full.is_dir() {
            return Err(self.with_path(from)(io::ErrorKind::IsADirectory.into()));
        }
        fs::rename(&full, &to).map_err(self.with_path(from))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.full(path, false)?).map_err(self.with_path(path))
    }

    fn free_bytes(&self, dir: &str) -> io::Result<Option<u64>> {
        let full = self.full(dir, true)?;
        let stats = rustix::fs::statvfs(&full).map_err(|error| self.with_path(dir)(error.into()))?;
        // Some file systems report no block counts.
        Ok((stats.f_blocks > 0).then(|| stats.f_bavail.saturating_mul(stats.f_frsize)))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.full(dir, true)?).map_err(self.with_path(dir))? {
            let name = entry.map_err(self.with_path(dir))?.file_name();
            // Quorate creates only UTF-8 names.
            if let Ok(name) = name.into_string() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        make_directories(&self.full(dir, true)?, Some(&self.root))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        let full = self.full(dir, true)?;
        if self.syncs { sync_directory(&full).map_err(self.with_path(dir)) } else { Ok(()) }
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        match self.full(path, true)?.try_exists() {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(false),
            answer => answer.map_err(self.with_path(path)),
        }
    }
}

impl OsFile {
    fn with_path(&self, error: io::Error) -> io::Error {
        named(Some(&self.root), &self.path, error)
    }
}

impl DiskFile for OsFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.file.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.with_path(error)),
            }
        }
        Ok(filled)
    }

    fn write_at(&self, offset: u64, data: &[&[u8]]) -> io::Result<()> {
        // The standard library has no positioned gathered write; one copy is cheaper than a second system call.
        match data {
            [] => Ok(()),
            [one] => self.file.write_all_at(one, offset),
            many => self.file.write_all_at(&many.concat(), offset),
        }
        .map_err(|error| self.with_path(error))
    }

    fn sync(&self) -> io::Result<()> {
        if !self.syncs {
            return Ok(());
        }
        self.file.sync_data().map_err(|error| self.with_path(not_synced(error)))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let present = self.len()?;
        if present >= len {
            return Ok(());
        }
        rustix::fs::fallocate(&self.file, rustix::fs::FallocateFlags::empty(), present, len - present)
            .map_err(|error| self.with_path(error.into()))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len).map_err(|error| self.with_path(error))
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata().map_err(|error| self.with_path(error))?.len())
    }
}

/// Whether two paths resolve to the same existing directory, through any links and mounts.
pub fn is_same_directory(one: &Path, other: &Path) -> bool {
    let inode = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    matches!((inode(one), inode(other)), (Ok(one), Ok(other)) if one == other)
}

/// Creates `path` and its missing parents with mode 0700, and syncs the parent of each. Paths in errors are relative to
/// `root` if they are below it.
fn make_directories(path: &Path, root: Option<&Arc<PathBuf>>) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        make_directories(parent, root)?;
    }
    let with_path = |path: &Path, error| {
        let below = root.and_then(|root| Some((root, path.strip_prefix(&**root).ok()?)));
        match below {
            Some((root, below)) => named(Some(root), &below.to_string_lossy(), error),
            None => named(None, &path.to_string_lossy(), error),
        }
    };
    match fs::DirBuilder::new().mode(0o700).create(path) {
        Ok(()) => {}
        // It was created concurrently.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        Err(error) => return Err(with_path(path, error)),
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    sync_directory(parent).map_err(|error| with_path(parent, error))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    OpenOptions::new()
        .read(true)
        .custom_flags(rustix::fs::OFlags::DIRECTORY.bits() as i32)
        .open(path)?
        .sync_all()
        .map_err(not_synced)
}

/// Converts a sync error so that it never counts as a full disk, which callers would retry.
fn not_synced(error: io::Error) -> io::Error {
    match crate::is_full(&error) {
        true => io::Error::other(format!("cannot be synced: {error}")),
        false => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let lock = OsDisk::lock(&scratch).unwrap();
        let inherited = lock.directory.try_clone().unwrap();
        OsDisk::lock(&scratch).unwrap_err();
        drop(lock);
        OsDisk::lock(&scratch).unwrap();
        drop(inherited);
    }

    #[test]
    fn a_directory_can_be_mapped_to_another_path() {
        let scratch = tempfile::tempdir().unwrap();
        let (root, place) = (scratch.path().join("data"), scratch.path().join("fast/log"));
        let disk = OsDisk::new(&root).unwrap().with_directory("member/log", place.clone());
        disk.create_dir("member/log").unwrap();
        disk.open("member/log/0", OpenMode::Create).unwrap();
        disk.create_dir("member/logs").unwrap();
        assert!(place.join("0").is_file() && root.join("member/logs").is_dir());
        assert_eq!(
            (disk.list("member").unwrap(), disk.list("member/log").unwrap()),
            (vec!["logs".into()], vec!["0".into()])
        );

        for place in [place, scratch.path().join("other")] {
            let disk = OsDisk::new(&root).unwrap().with_directory("member/log", place.clone());
            disk.link_directory("member/log").unwrap();
            disk.link_directory("member/log").expect("the link already exists");
            assert_eq!(fs::read_link(root.join("member/log")).unwrap(), place);
        }
        // Replacing the directory with a link to itself would lose it.
        let alias = scratch.path().join("alias");
        std::os::unix::fs::symlink(&root, &alias).unwrap();
        let disk = OsDisk::new(&root).unwrap().with_directory("member/empty", alias.join("member/empty"));
        disk.create_dir("member/empty").unwrap();
        disk.link_directory("member/empty").unwrap();
        assert!(root.join("member/empty").is_dir() && !root.join("member/empty").is_symlink());

        let disk = OsDisk::new(&root).unwrap();
        disk.create_dir("member/full/of").unwrap();
        let disk = disk.with_directory("member/full", scratch.path().join("nothing"));
        assert_eq!(disk.link_directory("member/full").unwrap_err().kind(), io::ErrorKind::DirectoryNotEmpty);
    }
}

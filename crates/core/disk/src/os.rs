//! A disk backed by a directory in the operating system's file system.
//!
//! Files are addressed relative to open directories. If a directory is moved, the disk follows it, and never touches
//! one that takes its place. Directories are created with mode 0700 and files with 0600, even if the umask allows more,
//! so that only the owner can read keys. Methods are thin wrappers of system calls that add the path to errors.

mod background;
mod cached;
mod changes;
mod directory;
mod mirror;
mod syncs;

use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{AtFlags, OFlags};

use crate::error_path::named;
use crate::{Allocation, Disk, DiskFile, OpenMode, Root, check_path, parent};
use background::Background;
use changes::{KnownFiles, Sampled, directory_change};
use directory::{At, not_synced};
use mirror::{Editor, Mirrored, Names};
use syncs::Syncs;

pub use background::{BackgroundGuard, BackgroundJob, BackgroundWork};
pub use cached::if_cached;
pub use changes::Change;
pub use directory::{DirectoryLock, is_same_directory};
pub use mirror::Mirror;

/// The files below one root directory.
#[derive(Debug, Clone)]
pub struct OsDisk {
    root: Arc<PathBuf>,
    /// The root, and the subdirectories that are held open or mapped to other paths.
    places: Arc<Mutex<BTreeMap<String, At>>>,
    files: Arc<KnownFiles>,
    /// Shared by renames and removals. A reader records its file only if none of them is in progress, because the name
    /// could already be gone.
    names: Arc<RwLock<()>>,
    /// False if syncs are skipped.
    syncs: bool,
    frozen: Frozen,
    background: Arc<Background>,
    mirrored: Option<Arc<Mirrored>>,
}

/// An open file of an [`OsDisk`].
#[derive(Debug)]
struct OsFile {
    open: Arc<Sampled>,
    root: Arc<PathBuf>,
    /// Relative to the root.
    path: String,
    /// `None` if syncs are skipped.
    syncs: Option<Arc<Syncs>>,
    frozen: Frozen,
    background: Arc<Background>,
}

/// Set by [`OsDisk::freeze`].
#[derive(Debug, Clone, Default)]
struct Frozen(Arc<AtomicBool>);

impl Frozen {
    fn check(&self) -> io::Result<()> {
        if self.0.load(Ordering::Relaxed) {
            Err(io::Error::other("not written after an earlier fault"))
        } else {
            Ok(())
        }
    }
}

impl OsDisk {
    /// Opens the disk at `root`, creating the directory if it is missing.
    pub fn new(root: impl AsRef<Path>) -> io::Result<OsDisk> {
        let root = root.as_ref();
        let places = Arc::new(Mutex::new(BTreeMap::from([(String::new(), At::path(root))])));
        let disk = OsDisk {
            root: Arc::new(root.to_owned()),
            places,
            files: Arc::default(),
            names: Arc::default(),
            syncs: true,
            frozen: Frozen::default(),
            background: Arc::default(),
            mirrored: None,
        };
        disk.create_dir("")?;
        disk.hold("")?;
        Ok(disk)
    }

    /// Disables syncs. A power loss may then lose any data.
    pub fn without_sync(self) -> OsDisk {
        OsDisk { syncs: false, ..self }
    }

    /// Returns work for a thread that keeps the device's operations short: it syncs files while they grow, and frees
    /// removed files in steps. It applies to clones and open files too, until the guard is dropped.
    pub fn background(&self) -> (BackgroundWork, BackgroundGuard) {
        self.background.start()
    }

    /// Fails all later writes, syncs, creations and renames, also in clones and open files. Reads and removals still work.
    pub fn freeze(&self) {
        self.frozen.0.store(true, Ordering::SeqCst);
    }

    /// Maps the subdirectory `dir` to the path `place`, also in the clones of this disk. Holds it if it exists.
    pub fn with_directory(self, dir: &str, place: PathBuf) -> OsDisk {
        self.places.lock().insert(dir.to_owned(), At::path(&place));
        // The first use of the directory reports any error.
        let _ = self.hold(dir);
        self
    }

    /// Keeps the existing directory `dir` open, and addresses its files relative to it from now on.
    pub fn hold(&self, dir: &str) -> io::Result<()> {
        let at = self.locate(dir, Root::Allowed)?;
        let base = Some(at.directory().map_err(self.with_path(dir))?);
        self.places.lock().insert(dir.to_owned(), At { base, base_path: at.shown(), below: PathBuf::new() });
        Ok(())
    }

    /// Creates a symbolic link below the root to a mapped directory ([`OsDisk::with_directory`]), so that it can be
    /// found without the mapping. Replaces another link or an empty directory. Does nothing if both paths are already
    /// the same directory, as with a bind mount. Durable when this returns.
    pub fn link_directory(&self, dir: &str) -> io::Result<()> {
        let place = self.locate(dir, Root::Refused)?.shown();
        let above = self.locate(parent(dir), Root::Allowed)?;
        let link = above.with(above.below.join(dir.rsplit('/').next().unwrap_or(dir)));
        let target = link.link();
        let is_same = target.is_none() && is_same_directory(&link.shown(), &place);
        if link.shown() == place || target.as_ref() == Some(&place) || is_same {
            return Ok(());
        }
        self.create_dir(parent(dir))?;
        let replace = || {
            if target.is_none() && link.is_dir() {
                rustix::fs::unlinkat(link.fd(), link.name(), AtFlags::REMOVEDIR)?;
            }
            let new = link.with(link.below.with_extension("new"));
            new.remove_if_exists()?;
            rustix::fs::symlinkat(&place, new.fd(), new.name())?;
            new.rename(&link)?;
            above.sync_directory()
        };
        replace().map_err(self.with_path(dir))
    }

    /// Updates this mirror whenever one of its files is created, renamed or removed.
    pub fn with_mirror(self, mirror: Mirror) -> OsDisk {
        OsDisk { mirrored: Some(Arc::new(Mirrored::new(mirror))), ..self }
    }

    /// Repairs the mirror, and gives its list and its links the present time. After an error, the mirror has no list.
    pub fn renew_mirror(&self) -> io::Result<()> {
        self.mirror().map_or(Ok(()), |mut mirror| mirror.update(None, Names::Renewed))
    }

    /// Adds what someone has deleted from the mirror, or what a full disk has prevented. Best effort.
    pub fn repair_mirror(&self) {
        if let Some(mut mirror) = self.mirror() {
            let _ = mirror.update(None, Names::Kept);
        }
    }

    /// Empties the mirror until its next update.
    pub fn clear_mirror(&self) {
        if let Some(mut mirror) = self.mirror() {
            mirror.clear();
        }
    }

    /// The mirror, if it covers one of these paths.
    fn mirror_of(&self, paths: &[&str]) -> Option<Editor<'_>> {
        let mirrored = self.mirrored.as_ref()?;
        paths.iter().any(|path| mirrored.covers(path)).then(|| self.mirror())?
    }

    fn mirror(&self) -> Option<Editor<'_>> {
        self.frozen.check().ok()?;
        self.mirrored.as_ref()?.edit(|path| self.locate(path, Root::Refused).ok())
    }

    /// The path under which the root directory was opened.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Takes the advisory exclusive lock of a data directory (created if missing) until the returned guard is dropped.
    /// Another holder, in this or another process, gives `ResourceBusy`.
    pub fn lock(directory: impl AsRef<Path>) -> io::Result<DirectoryLock> {
        OsDisk::new(directory)?.lock_directory("")
    }

    /// Like [`OsDisk::lock`], for a directory of this disk. Holds it, so the disk uses the very directory that is locked.
    pub fn lock_directory(&self, dir: &str) -> io::Result<DirectoryLock> {
        self.create_dir(dir)?;
        self.hold(dir)?;
        self.locate(dir, Root::Allowed)?.directory().and_then(DirectoryLock::take).map_err(self.with_path(dir))
    }

    /// Looks for changes by other programs: to the held directories among `dirs`, and to the files that this disk has
    /// opened and for whose path `matters` is true. Returns the most serious one. Opens no descriptor, and does not
    /// make writers wait for the file system.
    pub fn find_change(&self, dirs: &[&str], matters: impl Fn(&str) -> bool) -> Option<Change> {
        let of_file = self.files.find_change(|path| self.locate(path, Root::Refused).ok().filter(|_| matters(path)));
        of_file.or_else(|| {
            let held = dirs.iter().filter_map(|dir| self.locate(dir, Root::Allowed).ok().filter(At::is_base));
            let changes = held.filter_map(|at| directory_change(&at.base_path, at.base.as_ref()?));
            changes.min_by_key(|change| matches!(change, Change::DirectoryMoved { .. }))
        })
    }

    /// Resolves a path relative to the nearest directory above it that is held or mapped.
    fn locate(&self, path: &str, root: Root) -> io::Result<At> {
        check_path(path, root)?;
        let places = self.places.lock();
        let mut dir = path;
        // The root is always present.
        while !places.contains_key(dir) {
            dir = parent(dir);
        }
        let place = &places[dir];
        Ok(match path[dir.len()..].trim_start_matches('/') {
            "" => place.clone(),
            below => place.with(place.below.join(below)),
        })
    }

    /// Returns a function that adds `path` to an error.
    fn with_path(&self, path: &str) -> impl Fn(io::Error) -> io::Error {
        move |error| named(Some(&self.root), path, error)
    }

    fn file(&self, path: &str, mode: OpenMode) -> io::Result<OsFile> {
        let at = self.locate(path, Root::Refused)?;
        let writes = mode != OpenMode::Read;
        if writes {
            self.frozen.check().map_err(self.with_path(path))?;
        }
        let mirror = writes.then(|| self.mirror_of(&[path])).flatten();
        let own_names = 1 + u64::from(mirror.as_ref().is_some_and(|mirror| mirror.links_to(path)));

        let stable_names = if writes { None } else { self.names.try_write() };
        let file = self.background.open(|| open_file(&at, mode, own_names)).map_err(self.with_path(path))?;
        // The file is new, or may have been replaced by a copy.
        if let Some(mut mirror) = mirror {
            let _ = mirror.update(None, Names::Kept);
        }

        let open = Arc::new(Sampled::new(file));
        if writes || stable_names.is_some() {
            self.files.opened(path, &open, writes);
        }
        Ok(OsFile {
            open,
            root: self.root.clone(),
            path: path.to_owned(),
            syncs: self.syncs.then(Arc::default),
            frozen: self.frozen.clone(),
            background: self.background.clone(),
        })
    }
}

/// Opens a file, which has `own_names` on this disk. One that is opened for writing never shares its contents with
/// another disk.
fn open_file(at: &At, mode: OpenMode, own_names: u64) -> io::Result<File> {
    let file = at.open(match mode {
        OpenMode::Read => OFlags::RDONLY,
        OpenMode::ReadWrite => OFlags::RDWR,
        OpenMode::Create => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
    })?;
    let found = file.metadata()?;
    // The operating system allows opening a directory for reading; `Disk` does not.
    if found.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    let is_shared =
        mode == OpenMode::ReadWrite && found.is_file() && (found.nlink() > own_names || at.link().is_some());
    if is_shared { unshare(at, &file) } else { Ok(file) }
}

/// Replaces a link to a file, as `cp -al` and `cp -as` create, with a durable copy of the file.
fn unshare(at: &At, shared: &File) -> io::Result<File> {
    let new = at.with(at.below.with_added_extension("tmp"));
    new.remove_if_exists()?;
    let copy = new.open(OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?;
    if let Err(error) = copy_sparse(shared, &copy) {
        // The next attempt removes the file otherwise.
        let _ = new.remove();
        return Err(io::Error::new(
            error.kind(),
            format!("it is linked to another file, and cannot be copied: {error}"),
        ));
    }
    copy.sync_all().map_err(not_synced)?;
    new.rename(at)?;
    at.parent().sync_directory()?;
    Ok(copy)
}

/// Leaves holes for zeros, so the preallocated part of a segment takes no space.
fn copy_sparse(from: &File, to: &File) -> io::Result<()> {
    let (len, zeros) = (from.metadata()?.len(), vec![0; 256 << 10]);
    let mut buffer = zeros.clone();
    for offset in (0..len).step_by(zeros.len()) {
        let piece = &mut buffer[..(len - offset).min(zeros.len() as u64) as usize];
        from.read_exact_at(piece, offset)?;
        if *piece != zeros[..piece.len()] {
            to.write_all_at(piece, offset)?;
        }
    }
    to.set_len(len)
}

impl Disk for OsDisk {
    fn shared(&self) -> Arc<dyn Disk> {
        Arc::new(self.clone())
    }

    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.file(path, mode)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.frozen.check().map_err(self.with_path(from))?;
        let (source, target) = (self.locate(from, Root::Refused)?, self.locate(to, Root::Refused)?);
        if source.is_dir() && source.link().is_none() {
            return Err(self.with_path(from)(io::ErrorKind::IsADirectory.into()));
        }
        let mirror = self.mirror_of(&[from, to]);
        let _names = self.names.read();
        let (moved, replaced) = (self.files.take(from), self.files.take(to));
        if let Err(error) = self.background.unlink(&target, parent(to), || source.rename(&target)) {
            self.files.put(from, moved);
            self.files.put(to, replaced);
            return Err(self.with_path(from)(error));
        }
        self.files.put(to, moved);

        if let Some(mut mirror) = mirror {
            let _ = mirror.update(None, Names::Kept);
        }
        Ok(())
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let at = self.locate(path, Root::Refused)?;
        // The link goes first, because only a file without a name is freed in steps.
        let mut mirror = self.mirror_of(&[path]);
        if let Some(mirror) = &mut mirror {
            let _ = mirror.update(Some(path), Names::Kept);
        }

        let _names = self.names.read();
        self.files.take(path);
        self.background.unlink(&at, parent(path), || at.remove()).map_err(self.with_path(path))
    }

    fn free_bytes(&self, dir: &str) -> io::Result<Option<u64>> {
        let stats = self.locate(dir, Root::Allowed)?.directory().and_then(|dir| Ok(rustix::fs::fstatvfs(&dir)?));
        let stats = stats.map_err(self.with_path(dir))?;
        // Callers expect that a removal frees space at once.
        let free = stats.f_bavail.saturating_mul(stats.f_frsize).saturating_add(self.background.held_bytes(dir));
        // Some file systems report no block counts.
        Ok((stats.f_blocks > 0).then_some(free))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.locate(dir, Root::Allowed)?.list().map_err(self.with_path(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.frozen.check().map_err(self.with_path(dir))?;
        self.locate(dir, Root::Allowed)?.make_directories().map_err(|(path, error)| {
            match path.strip_prefix(&*self.root) {
                Ok(below) => named(Some(&self.root), &below.to_string_lossy(), error),
                Err(_) => named(None, &path.to_string_lossy(), error),
            }
        })
    }

    fn remove_dir(&self, dir: &str) -> io::Result<()> {
        let at = self.locate(parent(dir), Root::Allowed)?;
        let at = at.with(at.below.join(dir.rsplit('/').next().unwrap_or(dir)));
        rustix::fs::unlinkat(at.fd(), at.name(), AtFlags::REMOVEDIR)
            .map_err(|error| self.with_path(dir)(error.into()))?;
        self.sync_dir(parent(dir))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.frozen.check().map_err(self.with_path(dir))?;
        let at = self.locate(dir, Root::Allowed)?;
        let sync = || if self.syncs { at.sync_directory() } else { Ok(()) };
        self.background.sync_dir(dir, sync).map_err(self.with_path(dir))
    }

    fn syncs(&self) -> bool {
        self.syncs
    }

    fn may_preallocate(&self) -> bool {
        true
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        match self.locate(path, Root::Allowed)?.stat() {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
            Err(error) => Err(self.with_path(path)(error)),
        }
    }
}

impl OsFile {
    fn with_path(&self, error: io::Error) -> io::Error {
        named(Some(&self.root), &self.path, error)
    }

    /// The queued sync does not keep the file open.
    fn sync_in_background(&self, syncs: Arc<Syncs>) {
        let (open, frozen, background) = (Arc::downgrade(&self.open), self.frozen.clone(), self.background.clone());
        self.background.sync(move || {
            if syncs.dequeue()
                && let Some(open) = open.upgrade().filter(|open| background.has_space(&open.file))
            {
                // The owner's next write or sync repeats the error.
                let _ = syncs.run(&open.file, || frozen.check());
            }
        });
    }
}

impl DiskFile for OsFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if cached::is_required() && cached::check(os::read_cached(&self.open.file, offset, buffer), buffer.len())? {
            return Ok(buffer.len());
        }
        let mut filled = 0;
        while filled < buffer.len() {
            match self.open.file.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.with_path(error)),
            }
        }
        Ok(filled)
    }

    fn read_to_vec(&self, offset: u64, len: usize, out: &mut Vec<u8>) -> io::Result<usize> {
        let start = out.len();
        let mut read = |may_wait| os::read_to_vec(&self.open.file, offset, len, out, may_wait);
        if (cached::is_required() && cached::check(read(false), len)?) || read(true).is_ok_and(|count| count == len) {
            return Ok(len);
        }
        // The general path handles errors and short reads.
        out.truncate(start);
        crate::read_to_zeroed(self, offset, len, out)
    }

    fn is_uncached(&self, offset: u64) -> bool {
        os::read_cached(&self.open.file, offset, &mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    fn prefetch(&self, offset: u64, len: u64) {
        if let Some(len) = NonZeroU64::new(len) {
            os::prefetch(&self.open.file, offset, len);
        }
    }

    fn write_at(&self, offset: u64, data: &[&[u8]]) -> io::Result<()> {
        self.frozen.check().map_err(|error| self.with_path(error))?;
        self.syncs.iter().try_for_each(|syncs| syncs.check()).map_err(|error| self.with_path(error))?;
        self.open.write_at(offset, data).map_err(|error| self.with_path(error))?;
        if let Some(syncs) = &self.syncs
            && syncs.record_write(data.iter().map(|part| part.len()).sum())
        {
            self.sync_in_background(syncs.clone());
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let is_allowed = || self.frozen.check();
        let synced = self.syncs.as_ref().map_or_else(is_allowed, |syncs| syncs.run(&self.open.file, is_allowed));
        synced.map_err(|error| self.with_path(error))
    }

    fn allocate(&self, len: u64) -> io::Result<Allocation> {
        self.frozen.check().map_err(|error| self.with_path(error))?;
        let present = self.len()?;
        if present >= len {
            return Ok(Allocation::Other);
        }

        let file = &self.open.file;
        match os::allocate(file, present, len) {
            Ok(()) if self.syncs.is_some() && os::overwrites_in_place(file) => Ok(Allocation::Fillable),
            // A hole needs no space. Without one, the file would later look as if its end had been cut off.
            Err(error) if crate::is_full(&error) => file.set_len(len).map(|()| Allocation::Other),
            allocated => allocated.map(|()| Allocation::Other),
        }
        .map_err(|error| self.with_path(error))
    }

    /// The zeros are not sampled, because the samples must end with the latest frame.
    fn fill(&self, range: Range<u64>) -> io::Result<()> {
        const PAGE: [u8; 4096] = [0; _];
        self.frozen.check().map_err(|error| self.with_path(error))?;

        // One long write would get one large folio in the page cache. Each later sync would then walk all of it, and
        // count all of it as written.
        for offset in range.clone().step_by(PAGE.len()) {
            let zeros = &PAGE[..PAGE.len().min((range.end - offset) as usize)];
            self.open.file.write_all_at(zeros, offset).map_err(|error| self.with_path(error))?;
        }
        Ok(())
    }

    fn deallocate(&self, range: Range<u64>) -> io::Result<()> {
        self.frozen.check().and_then(|()| os::deallocate(&self.open.file, range)).map_err(|error| self.with_path(error))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.frozen.check().map_err(|error| self.with_path(error))?;
        self.open.truncate(len).map_err(|error| self.with_path(error))
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.open.file.metadata().map_err(|error| self.with_path(error))?.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_frozen_disk_only_reads_and_removes() {
        let scratch = tempfile::tempdir().unwrap();
        let disk = OsDisk::new(scratch.path()).unwrap();
        let file = disk.open("a", OpenMode::Create).unwrap();
        disk.clone().freeze();
        assert!([file.write_at(0, &[b"x"]), file.sync(), file.fill(0..9), file.truncate(9)].iter().all(Result::is_err));
        assert!(file.allocate(9).is_err());
        assert!([disk.rename("a", "b"), disk.create_dir("b"), disk.sync_dir("")].iter().all(Result::is_err));
        assert!(disk.open("b", OpenMode::Create).is_err());
        assert!(disk.open("a", OpenMode::Read).unwrap().is_empty().unwrap());
        disk.remove("a").unwrap();
    }

    #[test]
    fn bytes_that_were_just_written_need_no_prefetch() {
        let scratch = tempfile::tempdir().unwrap();
        let file = OsDisk::new(scratch.path()).unwrap().open("file", OpenMode::Create).unwrap();
        file.write_at(0, &[&[7; 10_000]]).unwrap();
        assert!(!file.is_uncached(5_000) && !file.is_uncached(50_000));
        let mut bytes = Vec::with_capacity(100);
        assert_eq!(if_cached(|| file.read_to_vec(5_000, 100, &mut bytes).unwrap()), Some(100));
        assert_eq!(bytes, [7; 100]);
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

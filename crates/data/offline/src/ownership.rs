//! Keeps the owner of a data directory in which root runs a tool.
//!
//! The tool writes as that owner, so even a killed run leaves no file of root. If the owner could not do the work, root
//! does it, and changes the owner of the new files afterwards. Such a change follows only links that the caller
//! has checked, and only to directories of that owner.

use std::ffi::OsStr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use member::boot::dirs;
use member::migration::export::ARCHIVE;
use rustix::fs::{
    Access, AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, Uid, accessat, chownat, fchown, openat, statat,
};
use rustix::io::Errno;
use rustix::process::{getegid, getuid};

use crate::links::PARTS;
use crate::stray::entries;

/// The deepest files below `member` are those of an archive.
const DEPTH_MAX: usize = 3;

/// The files that this thread creates until the value is dropped will belong to the owner.
pub(crate) struct AsOwner {
    user: u32,
    group: u32,
    own_group: u32,
    /// The directories that belong to the member with all their contents.
    trees: Vec<PathBuf>,
    /// Directories that may contain files of others. Only the entries that an export writes change their owner.
    shared: Vec<PathBuf>,
    /// Directories that change their owner without their contents, each after its parent.
    parents: Vec<PathBuf>,
}

impl AsOwner {
    /// For a locked data directory, of which the caller writes to `parts` and has checked their links. The owner is that
    /// of the store, or else of `member`. `None` unless this is root, and the owner is another user.
    pub(crate) fn of_member(dir: &Path, parts: &[&str], wal_dir: Option<&Path>) -> Option<AsOwner> {
        let member = dir.join("member").canonicalize().ok()?;
        let mut owner = AsOwner::of(&dir.join(dirs::STORE)).or_else(|| AsOwner::of(&member))?;
        let targets = parts.iter().filter_map(|part| dir.join(part).canonicalize().ok());
        owner.trees = targets.filter(|path| path.metadata().is_ok_and(|found| found.uid() == owner.user)).collect();
        owner.shared = [member].into_iter().chain(wal_dir.map(Path::to_owned)).collect();
        let all = PARTS.iter().chain(&dirs::EXPECTED).map(|part| dir.join(part));
        let written = all.flat_map(|part| entries(&part).chain([part])).chain(wal_dir.map(Path::to_owned));
        owner.switch(&written.collect::<Vec<_>>(), &[]);
        Some(owner)
    }

    /// The same for the owner of `dir`. This process creates `trees` and has created their `parents`. It will open the
    /// files in `read`.
    pub(crate) fn of_created(dir: &Path, parents: &[PathBuf], trees: &[PathBuf], read: &[PathBuf]) -> Option<AsOwner> {
        let mut owner = AsOwner::of(dir)?;
        (owner.parents, owner.trees) = (parents.to_vec(), trees.to_vec());
        let written: Vec<PathBuf> = trees.iter().cloned().chain(dir.canonicalize()).collect();
        if !owner.switch(&written, read) {
            // Root may lack the capability to write to directories of other users.
            for path in parents.iter().chain(trees) {
                let _ = lchown(path, Some(0), None);
            }
        }
        Some(owner)
    }

    fn of(path: &Path) -> Option<AsOwner> {
        let found = path.metadata().ok().filter(|found| found.uid() != 0 && getuid().is_root())?;
        let (trees, shared, parents) = Default::default();
        Some(AsOwner { user: found.uid(), group: found.gid(), own_group: getegid().as_raw(), trees, shared, parents })
    }

    /// Continues as the owner if that user has access to all these paths. Returns whether it does.
    fn switch(&self, written: &[PathBuf], read: &[PathBuf]) -> bool {
        // Earlier runs may have left files of root.
        self.chown_all();
        let allow = |paths: &[PathBuf], access| {
            paths.iter().all(|path| matches!(accessat(CWD, path, access, AtFlags::EACCESS), Ok(()) | Err(Errno::NOENT)))
        };
        let has_access = os::set_thread_user(self.user, self.group).is_ok()
            && allow(written, Access::WRITE_OK)
            && allow(read, Access::READ_OK);
        if !has_access {
            self.return_to_root();
        }
        has_access
    }

    fn return_to_root(&self) {
        // This fails only where the user cannot be changed at all.
        let _ = os::set_thread_user(0, self.own_group);
    }

    /// Ignores errors, because some file systems have no owners. A member names a file that it cannot open.
    fn chown_all(&self) {
        let exported = self.shared.iter().flat_map(|dir| entries(dir)).filter(|path| is_exported(path));
        let trees = exported.chain(self.trees.iter().cloned()).map(|path| (path, DEPTH_MAX));
        for (path, depth) in trees.chain(self.parents.iter().rev().map(|path| (path.clone(), 0))) {
            let _ = self.chown(CWD, path.as_os_str(), depth);
        }
    }

    /// Changes root's files at `name`, and up to `depth` levels below it. A directory changes after its contents,
    /// because root may lose access to it.
    fn chown(&self, parent: BorrowedFd<'_>, name: &OsStr, depth: usize) -> Result<(), Errno> {
        let found = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let (user, group) = (Some(Uid::from_raw(self.user)), Some(Gid::from_raw(self.group)));
        if !FileType::from_raw_mode(found.st_mode).is_dir() {
            // A file with a second name may belong to something else.
            let changes = found.st_uid == 0 && found.st_nlink == 1;
            return if changes { chownat(parent, name, user, group, AtFlags::SYMLINK_NOFOLLOW) } else { Ok(()) };
        }
        let dir = openat(parent, name, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
        for entry in Dir::read_from(&dir)?.flatten() {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if depth > 0 && name != "." && name != ".." && !dirs::is_stray(&name.to_string_lossy()) {
                let _ = self.chown(dir.as_fd(), name, depth - 1);
            }
        }
        if found.st_uid == 0 { fchown(dir, user, group) } else { Ok(()) }
    }
}

/// Whether an export writes to this entry of `member` or of `--wal-dir`.
fn is_exported(path: &Path) -> bool {
    dirs::EXPECTED.iter().chain([&dirs::LINEAGE]).any(|dir| path.ends_with(dir))
        || path.file_stem().is_some_and(|stem| stem == ARCHIVE)
        || path.to_string_lossy().trim_end_matches(".staged").ends_with(".wal")
}

impl Drop for AsOwner {
    fn drop(&mut self) {
        self.return_to_root();
        self.chown_all();
    }
}

//! Keeps the owner of a data directory in which root runs a tool.
//!
//! The tool writes as that owner, so even a killed run leaves no file of root. If the owner could not do the work, root
//! does it, and changes the owner of the new files afterwards. No such change may follow a link.

use std::ffi::OsStr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use member::boot::dirs;
use rustix::fs::{Access, AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, Uid, accessat, chownat, openat, statat};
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
    /// A directory in which only etcd's log does.
    wal_dir: Option<PathBuf>,
}

impl AsOwner {
    /// For a locked data directory. `None` unless this is root, and `member` belongs to another user.
    pub(crate) fn of_member(dir: &Path, wal_dir: Option<&Path>) -> Option<AsOwner> {
        let member = dir.join("member").canonicalize().ok()?;
        let parts = PARTS.iter().chain(&dirs::EXPECTED).map(|part| dir.join(part));
        let written = parts.flat_map(|part| entries(&part).chain([part])).chain(wal_dir.map(Path::to_owned));
        AsOwner::begin(&member, vec![member.clone()], wal_dir, &written.collect::<Vec<_>>())
    }

    /// The same for the owner of `dir`, and directories that this process has created.
    pub(crate) fn of_created(dir: &Path, created: &[PathBuf]) -> Option<AsOwner> {
        AsOwner::begin(dir, created.to_vec(), None, created)
    }

    fn begin(model: &Path, trees: Vec<PathBuf>, wal_dir: Option<&Path>, written: &[PathBuf]) -> Option<AsOwner> {
        let found = model.metadata().ok().filter(|found| found.uid() != 0 && getuid().is_root())?;
        let (user, group, own_group) = (found.uid(), found.gid(), getegid().as_raw());
        let owner = AsOwner { user, group, own_group, trees, wal_dir: wal_dir.map(Path::to_owned) };
        // Earlier runs may have left files of root.
        owner.chown_all();
        let is_writable =
            |path| matches!(accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS), Ok(()) | Err(Errno::NOENT));
        if os::set_thread_user(user, group).is_err() || !written.iter().all(is_writable) {
            owner.return_to_root();
        }
        Some(owner)
    }

    fn return_to_root(&self) {
        // This fails only where the user cannot be changed at all.
        let _ = os::set_thread_user(0, self.own_group);
    }

    /// Ignores errors, because some file systems have no owners. A member names a file that it cannot open.
    fn chown_all(&self) {
        let is_log = |path: &PathBuf| path.to_string_lossy().trim_end_matches(".staged").ends_with(".wal");
        let logs = self.wal_dir.iter().flat_map(|dir| entries(dir)).filter(is_log);
        for path in logs.chain(self.trees.iter().cloned()) {
            let _ = self.chown(CWD, path.as_os_str(), DEPTH_MAX);
        }
    }

    /// Changes root's files at `name`, and up to `depth` levels below it.
    fn chown(&self, parent: BorrowedFd<'_>, name: &OsStr, depth: usize) -> Result<(), Errno> {
        let found = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let is_dir = FileType::from_raw_mode(found.st_mode).is_dir();
        // A file with a second name may belong to something else.
        if found.st_uid == 0 && (is_dir || found.st_nlink == 1) {
            let (user, group) = (Uid::from_raw(self.user), Gid::from_raw(self.group));
            chownat(parent, name, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW)?;
        }
        if is_dir && depth > 0 {
            let dir = openat(parent, name, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
            for entry in Dir::read_from(&dir)?.flatten() {
                let name = OsStr::from_bytes(entry.file_name().to_bytes());
                if name != "." && name != ".." && !dirs::is_stray(&name.to_string_lossy()) {
                    let _ = self.chown(dir.as_fd(), name, depth - 1);
                }
            }
        }
        Ok(())
    }
}

impl Drop for AsOwner {
    fn drop(&mut self) {
        self.return_to_root();
        self.chown_all();
    }
}

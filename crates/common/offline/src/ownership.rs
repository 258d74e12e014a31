//! Gives the files that root creates in a data directory to the user that runs the member.

use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use crate::Error;

/// The deepest files below `member` are those of an archive.
const DEPTH_MAX: usize = 3;

/// Gives root's files in `dir/member`, and etcd's log in `wal_dir`, to the owner of `member`. That includes the files
/// of an earlier run that was killed.
pub(crate) fn give_to_owner(dir: &Path, wal_dir: Option<&Path>) -> Result<(), Error> {
    let member = dir.join("member");
    let owner = fs::metadata(&member).map_err(Error::file("stat", &member))?;
    if owner.uid() == 0 {
        return Ok(());
    }
    let mut level = entries(&member);
    let mut paths = level.clone();
    for _ in 1..DEPTH_MAX {
        level = level.iter().filter(|path| !path.is_symlink()).flat_map(|path| entries(path)).collect();
        paths.extend(level.clone());
    }
    let is_log = |path: &PathBuf| path.to_string_lossy().trim_end_matches(".staged").ends_with(".wal");
    paths.extend(wal_dir.into_iter().flat_map(entries).filter(is_log));
    let is_roots = |path: &&PathBuf| fs::symlink_metadata(path).is_ok_and(|found| found.uid() == 0);
    for path in paths.iter().filter(is_roots).filter(|path| !path.ends_with("lost+found")) {
        match lchown(path, Some(owner.uid()), Some(owner.gid())) {
            // Only root can do this, and only root creates such files.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {}
            changed => changed.map_err(Error::file("chown", path))?,
        }
    }
    Ok(())
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

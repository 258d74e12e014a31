//! Directories that may contain stray files of other programs, such as `.DS_Store`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use member::boot::dirs::is_stray;

/// The entries of a directory, without stray ones. Empty if it cannot be read.
pub fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(dir).into_iter().flatten().flatten();
    all.filter(|entry| !is_stray(&entry.file_name().to_string_lossy())).map(|entry| entry.path())
}

/// Whether a directory contains a log written by etcd.
pub fn has_etcd_log(dir: &Path) -> bool {
    entries(dir).any(|path| path.extension().is_some_and(|extension| extension == "wal"))
}

/// Renames a directory to `NAME.stray.N`, and returns that path. Unlike a removal, this also works if its contents are
/// in use or belong to another user.
///
/// # Errors
/// If it cannot be renamed.
pub fn move_aside(dir: &Path) -> io::Result<PathBuf> {
    let mut names = (1..=u16::MAX).map(|number| dir.with_added_extension(format!("stray.{number}")));
    let aside = names.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(dir, &aside).map(|()| aside)
}

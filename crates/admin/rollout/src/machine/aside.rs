//! Renames what is in the way. Nothing is deleted.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::error::{Result, failed};

/// An unused name for what is replaced at `path`.
pub fn aside(path: &Path) -> PathBuf {
    let now = inspect::seconds(SystemTime::now()) as u64;
    let mut names = (now..=now + 1000).map(|time| path.with_added_extension(format!("replaced-{time}")));
    names.find(|name| name.symlink_metadata().is_err()).unwrap_or_default()
}

pub fn rename_aside(path: &Path) -> Result<PathBuf> {
    let target = aside(path);
    rename(path, &target).map(|()| target)
}

pub fn rename(old: &Path, new: &Path) -> Result<()> {
    let renamed = fs::rename(old, new).and_then(|()| File::open(new.parent().unwrap_or(new))?.sync_all());
    renamed.map_err(failed("rename", old))
}

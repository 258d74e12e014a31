//! Gives the files that root creates in a data directory to the user that runs the member.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use crate::Error;

/// The deepest files are those of an archive.
const DEPTH_MAX: usize = 3;

/// The owner of a data directory, and the paths that existed before it was changed.
pub(crate) struct Ownership {
    owner: (u32, u32),
    roots: Vec<PathBuf>,
    known: BTreeSet<PathBuf>,
}

impl Ownership {
    /// Records the owner of `owned`, and the paths in `roots`.
    pub(crate) fn record(owned: &Path, roots: Vec<PathBuf>) -> Result<Ownership, Error> {
        let found = fs::metadata(owned).map_err(Error::file("stat", owned))?;
        Ok(Ownership { owner: (found.uid(), found.gid()), known: paths(&roots), roots })
    }

    /// Gives the new paths that belong to root to the owner.
    pub(crate) fn restore(&self) -> Result<(), Error> {
        let (user, group) = self.owner;
        for path in paths(&self.roots).difference(&self.known) {
            if user != 0 && fs::symlink_metadata(path).is_ok_and(|found| found.uid() == 0) {
                lchown(path, Some(user), Some(group)).map_err(Error::file("chown", path))?;
            }
        }
        Ok(())
    }
}

fn paths(roots: &[PathBuf]) -> BTreeSet<PathBuf> {
    let mut level: Vec<PathBuf> = roots.iter().filter(|root| root.exists()).cloned().collect();
    let mut all = BTreeSet::from_iter(level.clone());
    for _ in 0..DEPTH_MAX {
        level = level.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path()).collect();
        all.extend(level.clone());
    }
    all
}

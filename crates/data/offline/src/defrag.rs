//! Reclaiming the disk space of compacted revisions.

use std::path::{Path, PathBuf};

use member::boot::dirs;
use member::migration::DATABASE;

use crate::Error;
use crate::location::{Location, LockTimeout, open_member};

/// Bytes scanned per step.
const STEP_BYTES: u64 = 64 << 20;

/// The disk usage of a revision log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The directory of the revision log.
    pub path: PathBuf,
    /// Its size.
    pub size_bytes: u64,
    /// The part of it that is live.
    pub in_use_bytes: u64,
}

/// Reclaims unused space in a Quorate data directory. A running member does this automatically.
///
/// Calls `begin` once the directory is locked and open. Returns the usage before and afterwards.
///
/// # Errors
/// If `dir` is not a Quorate data directory, is in use, or cannot be read.
pub fn defrag(dir: &Path, lock_timeout: LockTimeout, begin: impl FnOnce(&Usage)) -> Result<[Usage; 2], Error> {
    let dir = match Location::of(dir) {
        Location::Member(dir) => dir,
        Location::Copy(path) => return Err(Error::Refused(format!("{} is not a data directory", path.display()))),
        Location::Image(path) => {
            let path = if path == dir { path.join(DATABASE) } else { path };
            std::fs::metadata(&path).map_err(Error::file("stat", &path))?;
            let advice = "defragment it with etcd's own etcdutl, or start Quorate on it to import the data";
            return Err(Error::Refused(format!("{} is an etcd database: {advice}", path.display())));
        }
    };
    let mut locked = open_member(&dir, lock_timeout)?;
    let usage = |stats: store::Stats| Usage {
        path: dir.join(dirs::STORE),
        size_bytes: stats.size_bytes,
        in_use_bytes: stats.size_in_use_bytes,
    };
    let before = usage(locked.store.stats());
    begin(&before);
    locked.store.begin_defragmentation();
    while locked.store.wants_sweep() {
        locked.store.sweep(STEP_BYTES)?;
    }
    locked.store.sync()?;
    Ok([before, usage(locked.store.stats())])
}

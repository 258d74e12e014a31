//! Reclaiming the disk space of compacted revisions.

use std::path::Path;

use crate::Error;
use crate::location::{DATABASE, Location, LockTimeout, open_member};

/// Bytes scanned per step.
const STEP_BYTES: u64 = 64 << 20;

/// The result of a defragmentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Defragmented {
    /// The size of the revision log before.
    pub before_bytes: u64,
    /// The size of the revision log afterwards.
    pub after_bytes: u64,
}

/// Reclaims unused space in a Quorate data directory. A running member does this automatically.
///
/// # Errors
/// If `dir` is not a Quorate data directory, is in use, or cannot be read.
pub fn defrag(dir: &Path, lock_timeout: LockTimeout) -> Result<Defragmented, Error> {
    let dir = match Location::of(dir) {
        Location::Member(dir) => dir,
        Location::Image(path) => {
            let path = if path == dir { path.join(DATABASE) } else { path };
            std::fs::metadata(&path).map_err(Error::file("stat", &path))?;
            let advice = "defragment it with etcd's own etcdutl, or start Quorate on it to import the data";
            return Err(Error::Refused(format!("{} is an etcd database: {advice}", path.display())));
        }
    };
    let mut locked = open_member(&dir, lock_timeout)?;
    let before_bytes = locked.store.stats().size_bytes;
    locked.store.begin_defragmentation();
    while locked.store.wants_sweep() {
        locked.store.sweep(STEP_BYTES)?;
    }
    locked.store.sync()?;
    Ok(Defragmented { before_bytes, after_bytes: locked.store.stats().size_bytes })
}

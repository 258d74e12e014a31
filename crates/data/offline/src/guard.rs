//! Finds a backup that was copied into the guard, the directory with the name of etcd's database.

use std::path::Path;

use member::migration::DATABASE;

use crate::{Error, foreign, stray};

/// A copied data directory has its database this far below it.
const DEPTH_MAX: usize = 3;

/// Refuses a data directory whose guard contains a possible backup: somebody has tried to replace the data.
///
/// # Errors
/// The cause and the remedy.
pub fn check_guard(dir: &Path) -> Result<(), Error> {
    let Some(path) = stray::entries(&dir.join(DATABASE)).find(|path| has_backup(path, DEPTH_MAX)) else {
        return Ok(());
    };
    Err(Error::Refused(format!(
        "{DATABASE} is a directory that must not contain a database or a backup, but it contains {}. Copying a backup \
         there does not restore it: use `etcdutl snapshot restore` (docs/guides/backup.md). To keep the current data, \
         move {} elsewhere",
        path.file_name().unwrap_or_default().display(),
        path.display()
    )))
}

/// Whether there is a possible backup at `path`, or up to `depth` levels below it.
fn has_backup(path: &Path, depth: usize) -> bool {
    foreign::may_be_backup(path) || (depth > 0 && stray::entries(path).any(|path| has_backup(&path, depth - 1)))
}

//! The guard: an empty directory with the name of etcd's database.
//!
//! etcd 3.4 to 3.7 exit when they cannot open that file. Without the guard, etcd would take Quorate's data directory
//! for an empty one, and serve an empty store under the same cluster id.

use super::files::{self, at};
use super::layout::DATABASE;
use crate::Fault;
use disk::{Disk, DiskFile, OpenMode};

/// The parts of a file name that indicate a database or a backup, which may be packed.
const DATABASE_NAMES: [&str; 10] = ["db", "snap", "snapshot", "tar", "tgz", "gz", "bz2", "xz", "zst", "zip"];
/// The end of the first 20 bytes of a bbolt file.
const MAGIC: &[u8] = b"\xed\xda\x0c\xed";
/// A copied data directory has its database this far below it.
const DEPTH_MAX: usize = 3;

/// The file that explains the guard.
const NOTE: &str = "member/README.txt";
const TEXT: &str = "\
This data directory belongs to Quorate. etcd cannot read it.

snap/db is an empty directory on purpose. It makes etcd exit, which would
otherwise serve an empty store from here. Do not remove it or copy into it.

Back up:        etcdctl snapshot save FILE
Return to etcd: stop the member, then run Quorate's
                etcdutl export --data-dir DIR
";

/// Creates the guard and its explanation, unless they exist.
///
/// # Errors
/// If a disk operation fails, or etcd's database is in its place.
pub fn place<D: Disk>(disk: &D) -> Result<(), Fault> {
    disk.create_dir(DATABASE).map_err(at(DATABASE))?;
    if files::read(disk, NOTE).is_ok_and(|text| text == TEXT) {
        Ok(())
    } else {
        files::write(disk, NOTE, TEXT.as_bytes())
    }
}

/// Refuses a guard with something that could be a database: somebody has tried to replace the data.
///
/// # Errors
/// The cause and the remedy.
pub fn check<D: Disk>(disk: &D) -> Result<(), Fault> {
    let Some(name) = find_database(disk, DATABASE, DEPTH_MAX) else { return Ok(()) };
    Err(Fault::Mismatch(format!(
        "{DATABASE} must be an empty directory, but it contains {name}. Copying a backup there does not restore it: \
         use `etcdutl snapshot restore` (docs/guides/backup.md). To keep the current data, move {DATABASE}/{name} \
         elsewhere"
    )))
}

/// The first entry of `dir` that could be a database, or has one up to `depth` levels below it. Only the name counts
/// for an entry that cannot be read.
fn find_database<D: Disk>(disk: &D, dir: &str, depth: usize) -> Option<String> {
    files::list(disk, dir).ok()??.into_iter().find(|name| {
        let (path, mut head) = (format!("{dir}/{name}"), [0; 20]);
        name.split('.').any(|part| DATABASE_NAMES.contains(&part))
            || (disk.open(&path, OpenMode::Read).and_then(|file| file.read_at(0, &mut head)).is_ok()
                && head.ends_with(MAGIC))
            || (depth > 0 && find_database(disk, &path, depth - 1).is_some())
    })
}

/// Whether the guard exists.
pub(super) fn exists<D: Disk>(disk: &D) -> Result<bool, Fault> {
    Ok(files::list(disk, DATABASE)?.is_some())
}

/// Removes the guard, if it exists. Fails with `DirectoryNotEmpty` if it contains anything.
pub(super) fn remove<D: Disk>(disk: &D) -> Result<(), Fault> {
    files::remove(disk, NOTE)?;
    if exists(disk)? { disk.remove_dir(DATABASE).map_err(at(DATABASE)) } else { Ok(()) }
}

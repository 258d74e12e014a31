//! The guard: a directory with the name of etcd's database.
//!
//! etcd 3.4 to 3.7 exit when they cannot open that file. Without the guard, etcd would take Quorate's data directory
//! for an empty one, and serve an empty store under the same cluster id. A real disk fills it with
//! [links](disk::Mirror) to the store's segments.

use super::layout::DATABASE;
use crate::Fault;
use crate::files::{self, at};
use disk::Disk;

/// The file that explains the guard.
pub const NOTE: &str = "member/README.txt";
const TEXT: &str = "\
This data directory belongs to Quorate. etcd cannot read it.

snap/db is a directory on purpose. It makes etcd exit, which would otherwise
serve an empty store from here. Its files are hard links to those in store, so
a copy of it can be restored like a snapshot. Do not remove it or copy into it.

Back up:        etcdctl snapshot save FILE
Return to etcd: stop the member, then run Quorate's
                etcdutl export --data-dir DIR
";

/// Creates the guard and its explanation, unless they exist.
///
/// # Errors
/// If a disk operation fails, or etcd's database is in its place.
pub fn place(disk: &dyn Disk) -> Result<(), Fault> {
    disk.create_dir(DATABASE).map_err(at(DATABASE))?;
    if files::read(disk, NOTE).is_ok_and(|text| text == TEXT) {
        Ok(())
    } else {
        files::write(disk, NOTE, TEXT.as_bytes())
    }
}

/// Whether the guard exists.
pub(super) fn exists(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(files::list(disk, DATABASE)?.is_some())
}

/// Removes the guard, if it exists. Fails with `DirectoryNotEmpty` if it contains anything.
pub(super) fn remove(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, NOTE)?;
    if exists(disk)? { disk.remove_dir(DATABASE).map_err(at(DATABASE)) } else { Ok(()) }
}

//! The names of etcd's files, and what the files in a data directory mean.

use super::wal;
use crate::Fault;
use crate::boot::dirs;
use crate::files::{exists, list};
use crate::log::Log;
use disk::Disk;
use store::Store;

/// etcd's database. In Quorate's data directory, the guard has this name.
pub const DATABASE: &str = "member/snap/db";
/// etcd's write-ahead log.
pub const WAL: &str = "member/wal";
/// The path, on the caller's disk, of an older log that etcd left when its log moved to another directory. It is only
/// archived.
pub const OLD_WAL: &str = "member/wal.before-wal-dir";

/// While this marker exists, Quorate's files are incomplete and etcd's are valid.
pub const IMPORT_BEGUN: &str = "member/import.begun";
/// While this marker exists, Quorate's files are valid and etcd's are being archived.
pub const IMPORT_DONE: &str = "member/import.done";
/// etcd's database, after an import has freed its name for the guard.
pub const MOVED_DATABASE: &str = "member/snap/db.imported";
/// The database that an export has written. While it exists, etcd's files are valid and Quorate's are being archived.
pub const EXPORTED_DATABASE: &str = "member/snap/db.exported";

/// Which etcd files a data directory contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No etcd files.
    Nothing,
    /// An etcd member that can be imported.
    Member,
    /// An etcd member whose import was interrupted after it had begun to move files.
    Importing,
    /// A member whose export was interrupted after it had begun to move files.
    Exporting,
    /// An etcd member without its database or without its log.
    Incomplete {
        /// The path that exists.
        present: &'static str,
        /// The path that is missing.
        missing: &'static str,
    },
    /// etcd files next to the data of a Quorate member that was not imported from them.
    Mixed,
}

/// Inspects a data directory. Changes nothing.
///
/// # Errors
/// If it cannot be read.
pub fn find(disk: &dyn Disk) -> Result<Found, Fault> {
    if exists(disk, EXPORTED_DATABASE)? {
        return Ok(Found::Exporting);
    }
    let (is_begun, has_log) = (exists(disk, IMPORT_BEGUN)?, !wal::files(disk, WAL)?.is_empty());
    let is_moved = is_begun && exists(disk, MOVED_DATABASE)?;
    if exists(disk, IMPORT_DONE)? || is_moved && has_log {
        return Ok(Found::Importing);
    }
    // Without a marker, Quorate's files belong to an independent member, which may have lost one of its logs.
    let has_ours = || Ok::<_, Fault>(!is_begun && (Log::exists(disk, dirs::LOG)? || Store::exists(disk, dirs::STORE)?));
    Ok(match (is_moved || has_database(disk)?, has_log) {
        (false, false) => Found::Nothing,
        _ if has_ours()? => Found::Mixed,
        (true, true) => Found::Member,
        (true, false) => Found::Incomplete { present: DATABASE, missing: WAL },
        (false, true) => Found::Incomplete { present: WAL, missing: DATABASE },
    })
}

/// Whether [`DATABASE`] is a file.
pub fn has_database(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(exists(disk, DATABASE)? && list(disk, DATABASE)?.is_none())
}

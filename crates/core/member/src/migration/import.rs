//! Imports the data directory of an etcd member.
//!
//! | step | etcd, if it is started now | the next import |
//! |---|---|---|
//! | `import.begun` is created, and both logs are written | runs | starts again |
//! | the database is renamed | exits, or rebuilds it from a complete log | starts again |
//! | the guard is created | exits | starts again |
//! | the marker becomes `import.done`, and etcd's files are archived | exits | archives the rest |
//!
//! This module must never change the contents of etcd's files.

use super::layout::{DATABASE, IMPORT_BEGUN, IMPORT_DONE, MOVED_DATABASE, OLD_WAL, WAL, has_database};
use super::progress::{Metered, Progress};
use super::source::log::Outline;
use super::source::{self, Source};
use super::{guard, wal};
use crate::Fault;
use crate::boot::archive::Archive;
use crate::boot::{dirs, raft_conf_state, restore};
use crate::files::{self, at, exists};
use crate::history::{saved, unconfirmed};
use crate::ids::Index;
use crate::log::{Identity, Log};
use bolt::ReadAt;
use disk::{Disk, Overlay};
use raft::SnapshotMeta;
use std::io::ErrorKind;
use store::Store;

/// The name of the directory for etcd's files.
pub const ARCHIVE: &str = "before-import";
/// The size of the reads that bring the database into the cache.
const READ_AHEAD_BYTES: usize = 1 << 20;

/// Returns the identity of the member if an earlier import has only left files to archive. Changes nothing.
///
/// # Errors
/// If etcd has run since then. Only builds without the guard allow that.
pub fn converted(disk: &dyn Disk) -> Result<Option<Identity>, Fault> {
    if !exists(disk, IMPORT_DONE)? {
        return Ok(None);
    }
    let (_, ours) = Log::open(&Overlay::new(disk), dirs::LOG, 0)?;
    if !guard::exists(disk)? && !wal::files(disk, WAL)?.is_empty() {
        let theirs = Outline::read(disk)?;
        let last = ours.base.0 + ours.entries.len() as u64;
        if theirs.hard_state.term != ours.hard_state.term || theirs.last() != last {
            return Err(Fault::Mismatch(format!(
                "an import was interrupted ({IMPORT_DONE}), and etcd has run on the directory since then. If \
                 member/{ARCHIVE} contains no file, rename that marker to {IMPORT_BEGUN} to import again. Otherwise \
                 replace this member (docs/guides/repair.md, \"A member has lost its data\"), and keep the directory"
            )));
        }
    }
    Ok(Some(ours.identity))
}

/// Writes both logs and stops etcd from starting. [`finish`] must follow.
///
/// # Errors
/// If a disk operation fails or the database is damaged. Unless the logs were complete, they are removed, and etcd can
/// still use its files.
pub fn convert(
    disk: &dyn Disk,
    source: &Source,
    settings: store::Settings,
    report: &dyn Fn(Progress),
) -> Result<(), Fault> {
    let clear_all = || clear(disk, dirs::LOG).and_then(|()| clear(disk, dirs::STORE));
    if !exists(disk, IMPORT_BEGUN)? {
        files::write(disk, IMPORT_BEGUN, b"")?;
    }
    clear_all()?;
    crate::boot::tail::forget(disk)?;
    // The marker dates from before an export. If etcd has run since, it may have served for any time.
    if saved::read(disk).is_none_or(|exported| exported.applied < source.applied) {
        unconfirmed::confirm(disk)?;
    }
    let written = write_logs(disk, source, settings, report).and_then(|()| Archive::begin(disk, ARCHIVE));
    if written.is_err() && clear_all().is_ok() && !exists(disk, MOVED_DATABASE)? {
        // If the marker remains, the next start cleans up again.
        let _ = files::remove(disk, IMPORT_BEGUN);
    }
    written?;
    if source.database == MOVED_DATABASE && has_database(disk)? {
        // etcd has created this one after an interruption.
        files::remove(disk, DATABASE)?;
    }
    replace_database_with_guard(disk)?;
    files::rename(disk, IMPORT_BEGUN, IMPORT_DONE)
}

/// Archives etcd's files. Returns the directory that has them.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn finish(disk: &dyn Disk) -> Result<String, Fault> {
    replace_database_with_guard(disk)?;
    let archive = Archive::last(disk, ARCHIVE)?;
    // Move the older log first. Once the current one is gone, the caller cannot distinguish them.
    archive.take(disk, OLD_WAL)?;
    archive.take_link_or_files(disk, WAL)?;
    archive.take(disk, dirs::SNAPSHOTS)?;
    for dir in archive.places_of(dirs::SNAPSHOTS) {
        let [from, to] = [MOVED_DATABASE, DATABASE].map(|path| path.replacen(dirs::SNAPSHOTS, &dir, 1));
        if exists(disk, &from)? {
            files::rename(disk, &from, &to)?;
        }
    }
    guard::place(disk)?;
    files::remove(disk, IMPORT_DONE)?;
    Ok(archive.path())
}

fn replace_database_with_guard(disk: &dyn Disk) -> Result<(), Fault> {
    if has_database(disk)? {
        files::rename(disk, DATABASE, MOVED_DATABASE)?;
    }
    disk.create_dir(DATABASE).map_err(at(DATABASE))
}

fn write_logs(
    disk: &dyn Disk,
    source: &Source,
    settings: store::Settings,
    report: &dyn Fn(Progress),
) -> Result<(), Fault> {
    let mut store = Store::create(disk, dirs::STORE, settings)?;
    if source.applied > Index(0) {
        let open = |step| source::open(disk, &source.database).map(|image| Metered::new(image, step, report));
        read_ahead(&open("reading")?).map_err(at(&source.database))?;
        let image = open("importing")?;
        store.import(&image, source.roster.clone(), source.term)?;
    }
    let conf_state = raft_conf_state(source.roster.conf_state());
    let position = SnapshotMeta { index: source.applied, term: source.term, conf_state };
    restore::begin_log(disk, source.identity, position, source.hard_state, &source.entries)
}

/// Reads a file in order, so that the operating system caches it. The pages of a database that has been in use are
/// scattered, and reading them one by one takes minutes on a network disk.
fn read_ahead(image: &dyn ReadAt) -> std::io::Result<()> {
    let (len, mut buffer) = (image.len(), vec![0; READ_AHEAD_BYTES]);
    let mut offsets = (0..len).step_by(READ_AHEAD_BYTES);
    offsets.try_for_each(|offset| {
        image.read_at(offset, &mut buffer[..(len - offset).min(READ_AHEAD_BYTES as u64) as usize])
    })
}

/// Removes the files of an unfinished import. Removes the newest first, so that the remainder is never a complete log.
fn clear(disk: &dyn Disk, dir: &str) -> Result<(), Fault> {
    let Some(names) = files::list(disk, dir)? else { return Ok(()) };
    for name in names.iter().rev() {
        match disk.remove(&format!("{dir}/{name}")) {
            // The archive of an export may be here.
            Err(error) if error.kind() == ErrorKind::IsADirectory => {}
            removed => removed.map_err(at(dir))?,
        }
    }
    disk.sync_dir(dir).map_err(at(dir))
}

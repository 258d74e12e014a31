//! Imports the data directory of an etcd member, once.
//!
//! ```text
//!   member/snap/db  ─────────────────▶ member/store
//!   member/wal      ─ vote, entries ─▶ member/log
//!        └───────── then both moved ─▶ member/before-import/
//! ```
//!
//! The member keeps its identity, its vote and every entry after the applied index of its database. etcd's files stay
//! in place until the new ones are complete and durable. Two marker files record the progress:
//!
//! | marker | after a crash |
//! |---|---|
//! | none | the import has not started |
//! | `import.begun` | the new files are removed and written again |
//! | `import.done` | the new files are valid; etcd's files are archived |
//!
//! This module must never modify etcd's files. The caller must check that etcd is not running on them.

pub mod wal;

use super::received::Image;
use super::{dirs, restore};
use crate::Fault;
use crate::ids::{Index, Term};
use crate::log::{Identity, Log};
use bytes::Bytes;
use disk::{Disk, DiskFile, OpenMode};
use prost::Message;
use proto::{raftpb, snappb, walpb};
use raft::{Entry, EntryKind, HardState, SnapshotMeta};
use store::snapshot::Reader;
use store::{Published, Store};

/// etcd's database.
pub const DATABASE: &str = "member/snap/db";
/// etcd's write-ahead log.
pub const WAL: &str = "member/wal";
/// The path, on the caller's disk, of an older log that etcd left when its log moved to another directory. It is only
/// archived.
pub const OLD_WAL: &str = "member/wal.before-wal-dir";
/// The directory to which etcd's files are moved.
pub const ARCHIVE: &str = "member/before-import";

const BEGUN: &str = "member/import.begun";
const DONE: &str = "member/import.done";

/// Which etcd files a data directory contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No etcd files.
    Nothing,
    /// An etcd member that can be imported.
    Member,
    /// An etcd member without its database or without its log.
    Incomplete {
        /// The path that exists.
        present: &'static str,
        /// The path that is missing.
        missing: &'static str,
    },
    /// etcd files next to the data of a Quorate member that was not imported from them.
    Mixed(&'static str),
}

/// The result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// The identity of the member.
    pub identity: Identity,
    /// The last entry that the database had applied.
    pub applied: Index,
    /// The last entry of the log.
    pub last: Index,
    /// The file and offset of a torn tail of the log. The torn data was never acknowledged.
    pub torn: Option<(String, u64)>,
}

/// Inspects a data directory. Changes nothing.
///
/// # Errors
/// If it cannot be read.
pub fn find<D: Disk>(disk: &D) -> Result<Found, Fault> {
    let (has_database, has_log) = (exists(disk, DATABASE)?, !wal::files(disk, WAL)?.is_empty());
    if exists(disk, DONE)? {
        return Ok(Found::Member);
    }
    // Without a marker, Quorate's files belong to an independent member, which may have lost one of its logs.
    let has_ours = !exists(disk, BEGUN)? && (Log::exists(disk, dirs::LOG)? || Store::exists(disk, dirs::STORE)?);
    Ok(match (has_database, has_log) {
        (false, false) => Found::Nothing,
        _ if has_ours => Found::Mixed(if has_log { WAL } else { DATABASE }),
        (true, true) => Found::Member,
        (true, false) => Found::Incomplete { present: DATABASE, missing: WAL },
        (false, true) => Found::Incomplete { present: WAL, missing: DATABASE },
    })
}

/// Returns the identity of the member to import. Changes nothing.
///
/// # Errors
/// If etcd's log cannot be read or has no identity record.
pub fn identity<D: Disk>(disk: &D) -> Result<Identity, Fault> {
    if exists(disk, DONE)?
        && let Some(identity) = Log::identity_in(disk, dirs::LOG)?
    {
        return Ok(identity);
    }
    Ok(WalContents::read(disk, Index::MAX)?.identity)
}

/// Returns the identity of an etcd member and its log entries after `applied`. Changes nothing.
///
/// # Errors
/// If the log cannot be read.
pub fn entries_after<D: Disk>(disk: &D, applied: Index) -> Result<(Identity, Vec<Entry>), Fault> {
    let contents = WalContents::read(disk, applied)?;
    if contents.snapshot.index > applied {
        return Err(Fault::Mismatch(format!(
            "etcd's database is at index {applied}, and a snapshot of index {} from a leader is not installed yet: \
             start the member once, and stop it",
            contents.snapshot.index
        )));
    }
    Ok((contents.identity, contents.entries))
}

/// Imports an etcd member ([`Found::Member`]). Returns `None` if an earlier import only left files to archive.
///
/// # Errors
/// If a disk operation fails, or etcd's files are corrupt or contain unsupported data. The files are then unchanged,
/// and etcd can still use them.
pub fn import<D: Disk>(disk: &D, settings: store::Settings) -> Result<Option<Imported>, Fault> {
    if exists(disk, DONE)? && !is_archiving(disk)? {
        // All of etcd's files are still in place, so etcd may have run on them since. The imported member has not run.
        rename(disk, DONE, BEGUN)?;
    }
    let imported = if exists(disk, DONE)? { None } else { Some(write(disk, settings)?) };
    archive(disk)?;
    remove(disk, DONE)?;
    Ok(imported)
}

/// Writes both logs and marks them as valid. Tries to remove them after a failure.
fn write<D: Disk>(disk: &D, settings: store::Settings) -> Result<Imported, Fault> {
    let (contents, image) = read_checked(disk)?;
    let clear_all = || clear(disk, dirs::LOG).and_then(|()| clear(disk, dirs::STORE));
    mark(disk, BEGUN)?;
    clear_all()?;
    let written = write_logs(disk, settings, contents, image);
    if written.is_err() && clear_all().is_ok() {
        // If the marker remains, the next start cleans up again.
        let _ = remove(disk, BEGUN);
    }
    let imported = written?;
    rename(disk, BEGUN, DONE)?;
    Ok(imported)
}

fn write_logs<D: Disk>(
    disk: &D,
    settings: store::Settings,
    contents: WalContents,
    image: Image<D::File>,
) -> Result<Imported, Fault> {
    let WalContents { identity, mut hard_state, entries, conf_state, published, torn, .. } = contents;
    let mut store = Store::create(disk.clone(), dirs::STORE, settings)?;
    let (applied, term) = store.import(image, conf_state, published)?;
    let last = applied + entries.len() as u64;
    hard_state.commit = hard_state.commit.max(applied);
    let conf_state = super::raft_conf_state(&store.view().conf_state());
    let position = SnapshotMeta { index: applied, term, conf_state };
    restore::begin_log(disk, identity, position, hard_state, &entries)?;
    Ok(Imported { identity, applied, last, torn })
}

/// Reads the log and opens the database. Checks that they are consistent before anything is written.
fn read_checked<D: Disk>(disk: &D) -> Result<(WalContents, Image<D::File>), Fault> {
    let mut path = DATABASE.to_owned();
    let (mut applied, mut term) = position(disk, &path)?;
    let mut contents = WalContents::read(disk, applied)?;
    if contents.snapshot.index > applied {
        // etcd received a snapshot from the leader but did not replace its database with it.
        path = format!("member/snap/{:016x}.snap.db", contents.snapshot.index);
        if !exists(disk, &path)? {
            return Err(Fault::Mismatch(format!(
                "etcd's {DATABASE} is at index {applied}, its log at a snapshot of index {}, and {path} is missing",
                contents.snapshot.index
            )));
        }
        (applied, term) = position(disk, &path)?;
        contents = WalContents::read(disk, applied)?;
    }
    let last = applied + contents.entries.len() as u64;
    if contents.hard_state.commit > last {
        let commit = contents.hard_state.commit;
        return Err(Fault::Mismatch(format!(
            "etcd's log ends at index {last}, but index {commit} was committed: its end is missing"
        )));
    }
    if contents.entries.first().is_some_and(|first| first.term < term) {
        return Err(Fault::Mismatch(format!("{path} and etcd's log come from different members or different times")));
    }
    for entry in &contents.entries {
        crate::core::check_supported(entry).map_err(|why| {
            let index = entry.index;
            Fault::Mismatch(format!("entry {index} in etcd's log is not supported: {why}"))
        })?;
    }
    Ok((contents, open(disk, &path)?))
}

/// The last entry that a database has applied, and its term.
fn position<D: Disk>(disk: &D, path: &str) -> Result<(Index, Term), Fault> {
    let reader = Reader::open(open(disk, path)?)?;
    Ok((reader.metadata().applied, reader.metadata().term))
}

/// The contents of etcd's log, relative to an applied index.
struct WalContents {
    identity: Identity,
    hard_state: HardState,
    /// The entries after the applied index, without gaps.
    entries: Vec<Entry>,
    /// The newest snapshot that was committed.
    snapshot: walpb::Snapshot,
    /// Raft's configuration in the newest snapshot at or before the applied index.
    conf_state: Option<raftpb::ConfState>,
    published: Published,
    torn: Option<(String, u64)>,
}

impl WalContents {
    /// Reads the log. It can have a gap between `applied` and a snapshot that is not installed yet. The result then has
    /// no entries, and its `snapshot` is ahead of `applied`.
    fn read<D: Disk>(disk: &D, applied: Index) -> Result<WalContents, Fault> {
        let (mut identity, mut hard_state): (Option<Identity>, HardState) = Default::default();
        let (mut entries, mut snapshots): (Vec<Entry>, Vec<walpb::Snapshot>) = Default::default();
        let (mut published, mut since) = (Published::default(), Vec::new());
        let mut gap = None;
        let torn = wal::read(disk, WAL, &mut |record| {
            match record {
                wal::Record::Identity(found) if identity.is_some_and(|known| known != found) => {
                    return Err(Fault::Corrupt(format!("etcd's {WAL} was written by two different members")));
                }
                wal::Record::Identity(found) => identity = Some(found),
                wal::Record::HardState(state) => hard_state = state,
                wal::Record::Snapshot(snapshot) => snapshots.push(snapshot),
                wal::Record::Entry(entry) if entry.index <= applied => {
                    entries.clear();
                    if entry.kind == EntryKind::Normal && is_request_of_v2(&entry.data) {
                        since.push((entry.index, Bytes::copy_from_slice(&entry.data)));
                    }
                }
                wal::Record::Entry(mut entry) => {
                    let offset = (entry.index - applied - 1) as usize;
                    if offset > entries.len() {
                        gap.get_or_insert((applied + entries.len() as u64, entry.index));
                        return Ok(());
                    }
                    entry.data = Bytes::copy_from_slice(&entry.data);
                    entries.truncate(offset);
                    entries.push(entry);
                }
            }
            Ok(())
        })?;
        let Some(identity) = identity else {
            return Err(Fault::Corrupt(format!("etcd's {WAL} has no member id")));
        };
        let newest = |upto: Index| {
            let fitting = snapshots.iter().filter(|snapshot| snapshot.index <= upto);
            fitting.max_by_key(|snapshot| snapshot.index).cloned().unwrap_or_default()
        };
        let (snapshot, known) = (newest(hard_state.commit), newest(applied));
        if let Some((last, index)) = gap {
            if snapshot.index <= applied {
                return Err(Fault::Corrupt(format!("etcd's {WAL} has entry {index} after entry {last}")));
            }
            entries.clear();
        }
        if let Some(data) = snapshot_data(disk, &known)? {
            published.add_snapshot(&data);
        }
        since.iter().filter(|(index, _)| *index > known.index).for_each(|(_, data)| published.add_entry(data));
        let conf_state = known.conf_state;
        Ok(WalContents { identity, hard_state, entries, snapshot, conf_state, published, torn })
    }
}

/// Whether an entry may be a request of the v2 API, which begins with an id and a method. (All others begin with a header.)
fn is_request_of_v2(data: &[u8]) -> bool {
    data.first() == Some(&0x08)
}

/// Returns the data of etcd's `.snap` file, or `None` if the file is missing or corrupt. Only etcd 3.5 stores data
/// there that the database lacks, and members publish that data again when they start.
fn snapshot_data<D: Disk>(disk: &D, of: &walpb::Snapshot) -> Result<Option<Bytes>, Fault> {
    let path = format!("member/snap/{:016x}-{:016x}.snap", of.term, of.index);
    if !exists(disk, &path)? {
        return Ok(None);
    }
    let fault = |source| Fault::Log { path: path.clone(), source };
    let file = disk.open(&path, OpenMode::Read).map_err(fault)?;
    let mut bytes = vec![0; file.len().map_err(fault)? as usize];
    let read = file.read_at(0, &mut bytes).map_err(fault)?;
    let sealed = snappb::Snapshot::decode(&bytes[..read]).ok();
    let sealed = sealed.filter(|sealed| crc32c::crc32c(&sealed.data) == sealed.crc);
    Ok(sealed.and_then(|sealed| raftpb::Snapshot::decode(sealed.data).ok()).map(|snapshot| snapshot.data))
}

/// Moves etcd's files to the archive directory. Can resume after a crash.
fn archive<D: Disk>(disk: &D) -> Result<(), Fault> {
    // Move the older log first. Once the current one is gone, the caller cannot distinguish them.
    for dir in [OLD_WAL, WAL, dirs::SNAPSHOTS] {
        if !exists(disk, dir)? {
            continue;
        }
        let fault = |source| Fault::Log { path: dir.to_owned(), source };
        let destination = format!("{ARCHIVE}/{}", dir.rsplit('/').next().unwrap_or(dir));
        match move_files(disk, dir, &destination) {
            // The log may be a link to another disk.
            Err(error) if error.kind() == std::io::ErrorKind::CrossesDevices => {
                move_files(disk, dir, &format!("{dir}/before-import"))
            }
            moved => moved,
        }
        .map_err(fault)?;
    }
    Ok(())
}

/// Whether any file of etcd's log is archived. The log is archived before the database.
fn is_archiving<D: Disk>(disk: &D) -> Result<bool, Fault> {
    for dir in [format!("{ARCHIVE}/wal"), format!("{WAL}/before-import")] {
        match disk.list(&dir) {
            Ok(names) if names.is_empty() => {}
            Ok(_) => return Ok(true),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(source) => return Err(Fault::Log { path: dir, source }),
        }
    }
    Ok(false)
}

fn move_files<D: Disk>(disk: &D, from: &str, to: &str) -> std::io::Result<()> {
    disk.create_dir(to)?;
    for name in disk.list(from)? {
        match disk.rename(&format!("{from}/{name}"), &format!("{to}/{name}")) {
            Err(error) if error.kind() == std::io::ErrorKind::IsADirectory => {}
            moved => moved?,
        }
    }
    disk.sync_dir(to)?;
    disk.sync_dir(from)
}

/// Removes the files of an unfinished import. Removes the newest first, so that the remainder is never a complete log.
fn clear<D: Disk>(disk: &D, dir: &str) -> Result<(), Fault> {
    if !exists(disk, dir)? {
        return Ok(());
    }
    let fault = |source| Fault::Log { path: dir.to_owned(), source };
    for name in disk.list(dir).map_err(fault)?.iter().rev() {
        disk.remove(&format!("{dir}/{name}")).map_err(fault)?;
    }
    disk.sync_dir(dir).map_err(fault)
}

fn open<D: Disk>(disk: &D, path: &str) -> Result<Image<D::File>, Fault> {
    let file = disk.open(path, OpenMode::Read);
    Ok(Image(file.map_err(|source| Fault::Log { path: path.to_owned(), source })?))
}

fn exists<D: Disk>(disk: &D, path: &str) -> Result<bool, Fault> {
    disk.exists(path).map_err(|source| Fault::Log { path: path.to_owned(), source })
}

fn mark<D: Disk>(disk: &D, path: &str) -> Result<(), Fault> {
    let made = disk.remove_if_exists(path).and_then(|()| disk.open(path, OpenMode::Create));
    let synced = made.and_then(|_| disk.sync_dir(disk::parent(path)));
    synced.map_err(|source| Fault::Log { path: path.to_owned(), source })
}

fn rename<D: Disk>(disk: &D, from: &str, to: &str) -> Result<(), Fault> {
    let renamed = disk.rename(from, to).and_then(|()| disk.sync_dir(disk::parent(to)));
    renamed.map_err(|source| Fault::Log { path: from.to_owned(), source })
}

fn remove<D: Disk>(disk: &D, path: &str) -> Result<(), Fault> {
    let removed = disk.remove_if_exists(path).and_then(|()| disk.sync_dir(disk::parent(path)));
    removed.map_err(|source| Fault::Log { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests;

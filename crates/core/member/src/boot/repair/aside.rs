//! Keeps the files that a repair has replaced: in `member/damaged`, then `member/damaged.2` and so on.
//!
//! Damaged files may hold the last copy of a write, as when the other members have lost it too. Keeping all of them
//! would fill the disk of a member that is repaired often. Each folder therefore gets a [`Proof`] of what its files had
//! committed, and is deleted only when other data meets it. A folder without one is never deleted.

use super::contents::Contents;
use super::proof::Proof;
use crate::Fault;
use crate::boot::archive::Archive;
use crate::boot::dirs;
use crate::files::{self, at};
use crate::history::Lineage;
use crate::log::dropped;
use disk::{Disk, DiskFile, LenientFile, OpenMode};

const NAME: &str = "damaged";
/// How many repairs keep even redundant files, unless space is short. Each has at most the size of the member.
const RECENT_ARCHIVES: usize = 2;
/// The directories whose files are moved.
const DIRS: [&str; 3] = [dirs::LOG, dirs::STORE, dirs::SNAPSHOTS];
/// The size of the reads of a copy.
const COPY_BYTES: usize = 1 << 20;

/// Creates `marker` and a new archive. If the marker exists, returns the archive of that interrupted operation.
pub fn begin(disk: &dyn Disk, marker: &str, contents: &[u8], proof: Option<&Proof>) -> Result<Archive, Fault> {
    if files::exists(disk, marker)? {
        // The process may have exited before the marker was durable.
        disk.sync_dir(disk::parent(marker)).map_err(at(marker))?;
    } else {
        let archive = Archive::begin(disk, NAME)?;
        // The proof precedes the marker. A repeated operation sees only the files that were not moved yet, and its
        // proof would ask for too little.
        proof.map_or_else(|| files::remove(disk, &archive.record()), |proof| proof.write(disk, &archive))?;
        if files::exists(disk, dirs::KEYS_DIFFER)? {
            keep_all(disk)?;
        }
        files::write(disk, marker, contents)?;
    }
    Archive::last(disk, NAME)
}

/// Makes the removal of the markers durable, if this member was ever repaired. The process may have exited before that,
/// and a power loss would then repeat the operation on newer data.
pub fn sync_markers(disk: &dyn Disk) -> Result<(), Fault> {
    let dir = disk::parent(dirs::REPAIRING);
    if Archive::all(disk, NAME)?.is_empty() { Ok(()) } else { disk.sync_dir(dir).map_err(at(dir)) }
}

/// Refuses the files of an interrupted repair or rejoin. They can look like intact logs with less data.
///
/// # Errors
/// [`Fault::Incomplete`] for such files, or if a disk operation fails.
pub fn check_complete(disk: &dyn Disk) -> Result<(), Fault> {
    let operations = [(dirs::REPAIRING, "repair"), (dirs::SETTING_ASIDE, "rejoin")];
    for (marker, operation) in operations {
        if files::exists(disk, marker)? {
            let what =
                format!("a {operation} was interrupted ({marker}), and a start with --auto-{operation} completes it");
            return Err(Fault::incomplete(marker, what));
        }
    }
    Ok(())
}

/// The path of the newest directory of damaged files, if there is one.
///
/// # Errors
/// If a disk operation fails.
pub fn last_archive(disk: &dyn Disk) -> Result<Option<String>, Fault> {
    Ok(Archive::all(disk, NAME)?.last().map(Archive::path))
}

/// Moves both logs and the received snapshots to a new directory of damaged files, and returns its path. The member
/// counts as absent from the first step on, and the next start completes an interrupted move.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn set_aside(disk: &dyn Disk) -> Result<String, Fault> {
    let contents = if files::exists(disk, dirs::SETTING_ASIDE)? { None } else { Some(Contents::read(disk)?) };
    let archive = begin(disk, dirs::SETTING_ASIDE, b"", contents.as_ref().and_then(Contents::proof_of_all).as_ref())?;

    DIRS.iter().try_for_each(|dir| archive.take(disk, dir))?;
    crate::boot::tail::forget(disk)?;
    crate::history::saved::forget(disk)?;
    files::remove(disk, dirs::KEYS_DIFFER)?;

    // The marker of this operation goes last, so that a start after a crash removes the others too.
    [dirs::STOPPED, dirs::REPAIRING, dirs::SETTING_ASIDE].iter().try_for_each(|marker| files::remove(disk, marker))?;

    // A member that rejoins repeatedly may never start with its data.
    if let Some(present) = contents.as_ref().and_then(Contents::intact_store) {
        prune(disk, present);
    }
    Ok(archive.path())
}

/// The paths of all folders with copies of earlier data, and a pattern for any files with dropped entries.
///
/// # Errors
/// If a disk operation fails.
pub fn kept_folders(disk: &dyn Disk) -> Result<Vec<String>, Fault> {
    let copies = files::exists(disk, dirs::BEFORE_SNAPSHOT)?.then(|| dirs::BEFORE_SNAPSHOT.to_owned());
    Ok(Archive::all(disk, NAME)?.iter().map(Archive::path).chain(copies).chain(dropped::pattern(disk)?).collect())
}

/// Keeps all existing folders permanently. A forced start may drop writes that only they still have, and a lineage
/// proves nothing about keys that differ from a peer's.
pub fn keep_all(disk: &dyn Disk) -> Result<(), Fault> {
    Archive::all(disk, NAME)?.iter().try_for_each(|archive| files::remove(disk, &archive.record()))
}

/// Deletes the older folders that the member's `present` data makes redundant.
pub fn prune(disk: &dyn Disk, present: &Lineage) {
    // What cannot be deleted only takes space.
    let _ = delete_redundant(disk, present, RECENT_ARCHIVES);
}

/// Deletes the files of completed repairs that are redundant beside the data of `repaired`, which this repair is going
/// to leave. Returns whether there were any.
///
/// # Errors
/// If a disk operation fails.
pub fn free_space(disk: &dyn Disk, repaired: &Lineage) -> Result<bool, Fault> {
    // While the marker exists, the newest folder belongs to the repair in progress, which still moves files into it.
    delete_redundant(disk, repaired, files::exists(disk, dirs::REPAIRING)?.into())
}

/// Deletes the segments of the revision log that the current repair has replaced, if they are redundant. Returns
/// whether they are.
pub fn drop_store(disk: &dyn Disk, repaired: &Lineage) -> Result<bool, Fault> {
    let archive = Archive::last(disk, NAME)?;
    let may_drop = files::exists(disk, dirs::REPAIRING)? && is_redundant(disk, &archive, repaired);
    if may_drop {
        archive.remove(disk, &[dirs::STORE])?;
    }
    Ok(may_drop)
}

fn is_redundant(disk: &dyn Disk, archive: &Archive, present: &Lineage) -> bool {
    Proof::read(disk, archive).is_some_and(|proof| proof.is_met_by(present))
}

/// Spares the `spared` newest folders. Returns whether it has deleted any.
fn delete_redundant(disk: &dyn Disk, present: &Lineage, spared: usize) -> Result<bool, Fault> {
    let mut archives = Archive::all(disk, NAME)?;
    archives.truncate(archives.len().saturating_sub(spared));
    archives.retain(|archive| is_redundant(disk, archive, present));

    for archive in &archives {
        // The proof goes last, so that the next call completes an interrupted deletion.
        archive.remove(disk, &DIRS)?;
        files::remove(disk, &archive.record())?;
        // A directory with other files remains.
        let _ = disk.remove_dir(&archive.path());
    }
    Ok(!archives.is_empty())
}

/// Copies the readable parts of a file to the archive. A full disk skips that if the archive is redundant.
pub fn copy(disk: &dyn Disk, archive: &Archive, path: &str, repaired: &Lineage) -> Result<(), Fault> {
    let dir = disk::parent(path);
    let target = path.replacen(dir, &archive.places_of(dir)[0], 1);
    let from = LenientFile::new(disk.open(path, OpenMode::Read).map_err(at(path))?);

    let copied = files::create(disk, &target).and_then(|to| {
        let mut buffer = vec![0; COPY_BYTES];
        for offset in (0..from.len().map_err(at(path))?).step_by(COPY_BYTES) {
            let count = from.read_at(offset, &mut buffer).map_err(at(path))?;
            to.write_at(offset, &[&buffer[..count]]).map_err(at(&target))?;
        }
        to.sync().and_then(|()| disk.sync_dir(disk::parent(&target))).map_err(at(&target))
    });

    match copied {
        Err(fault) if fault.is_full() => {
            files::remove(disk, &target)?;
            if is_redundant(disk, archive, repaired) { Ok(()) } else { Err(fault) }
        }
        copied => copied,
    }
}

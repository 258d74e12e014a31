//! Keeps the files that a repair has replaced: in `member/damaged`, then `member/damaged.2` and so on.

use crate::Fault;
use crate::boot::archive::Archive;
use crate::boot::dirs;
use crate::files::{self, at};
use disk::{Disk, DiskFile, OpenMode};

const NAME: &str = "damaged";
/// How many repairs keep their files. Each has at most the size of the member.
const ARCHIVES_MAX: usize = 2;
/// The directories whose files are moved.
const DIRS: [&str; 3] = [dirs::LOG, dirs::STORE, dirs::SNAPSHOTS];
/// The size of the reads of a copy.
const COPY_BYTES: usize = 1 << 20;

/// Creates `marker` and a new archive. If the marker exists, returns the archive of that interrupted operation.
pub fn begin<D: Disk>(disk: &D, marker: &str, contents: &[u8]) -> Result<Archive, Fault> {
    if files::exists(disk, marker)? {
        // The process may have exited before the marker was durable.
        disk.sync_dir(disk::parent(marker)).map_err(at(marker))?;
    } else {
        Archive::begin(disk, NAME)?;
        keep_newest(disk, ARCHIVES_MAX)?;
        files::write(disk, marker, contents)?;
    }
    Archive::last(disk, NAME)
}

/// Makes the removal of the markers durable, if this member was ever repaired. The process may have exited before that,
/// and a power loss would then repeat the operation on newer data.
pub fn sync_markers<D: Disk>(disk: &D) -> Result<(), Fault> {
    let dir = disk::parent(dirs::REPAIRING);
    if Archive::all(disk, NAME)?.is_empty() { Ok(()) } else { disk.sync_dir(dir).map_err(at(dir)) }
}

/// Refuses the files of an interrupted repair or rejoin. They can look like intact logs with less data.
///
/// # Errors
/// [`Fault::Incomplete`] for such files, or if a disk operation fails.
pub fn check_complete<D: Disk>(disk: &D) -> Result<(), Fault> {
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
pub fn last_archive<D: Disk>(disk: &D) -> Result<Option<String>, Fault> {
    Ok(Archive::all(disk, NAME)?.last().map(Archive::path))
}

/// Moves both logs and the received snapshots to a new directory of damaged files, and returns its path. The member
/// counts as absent from the first step on, and the next start completes an interrupted move.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn set_aside<D: Disk>(disk: &D) -> Result<String, Fault> {
    let archive = begin(disk, dirs::SETTING_ASIDE, b"")?;
    DIRS.iter().try_for_each(|dir| archive.take(disk, dir))?;
    [dirs::STOPPED, dirs::REPAIRING, dirs::SETTING_ASIDE].iter().try_for_each(|marker| files::remove(disk, marker))?;
    Ok(archive.path())
}

/// Deletes the files that completed repairs have kept. Returns whether there were any.
///
/// # Errors
/// If a disk operation fails.
pub fn free_space<D: Disk>(disk: &D) -> Result<bool, Fault> {
    keep_newest(disk, files::exists(disk, dirs::REPAIRING)?.into())
}

/// Deletes the segments of the revision log that the current repair has replaced. The write-ahead log and the received
/// snapshot have all their data.
pub fn drop_store<D: Disk>(disk: &D) -> Result<(), Fault> {
    Archive::last(disk, NAME)?.remove(disk, &[dirs::STORE])
}

fn keep_newest<D: Disk>(disk: &D, count: usize) -> Result<bool, Fault> {
    let archives = Archive::all(disk, NAME)?;
    for archive in archives.iter().rev().skip(count) {
        archive.remove(disk, &DIRS)?;
        // A directory with other files remains.
        let _ = disk.remove_dir(&archive.path());
    }
    Ok(archives.len() > count)
}

/// Copies a file to the archive, unless the disk is too full.
pub fn copy<D: Disk>(disk: &D, archive: &Archive, path: &str) -> Result<(), Fault> {
    let dir = disk::parent(path);
    let target = path.replacen(dir, &archive.places_of(dir)[0], 1);
    let from = disk.open(path, OpenMode::Read).map_err(at(path))?;
    let copied = files::create(disk, &target).and_then(|to| {
        let mut buffer = vec![0; COPY_BYTES];
        for offset in (0..from.len().map_err(at(path))?).step_by(COPY_BYTES) {
            let count = from.read_at(offset, &mut buffer).map_err(at(path))?;
            to.write_at(offset, &[&buffer[..count]]).map_err(at(&target))?;
        }
        to.sync().and_then(|()| disk.sync_dir(disk::parent(&target))).map_err(at(&target))
    });
    match copied {
        Err(fault) if fault.is_full() => files::remove(disk, &target),
        copied => copied,
    }
}

//! A copy of the lineage outside both logs.
//!
//! Damage can destroy the marks of a store, and older builds and etcd drop them. Without this copy, a repair could take
//! the image of a fork, and a member that returns from etcd would be a stranger to peers that have missed that.
//!
//! The file has the text of the lineage, a space, and its CRC-32C in hexadecimal.

use crate::dirs::LINEAGE;
use crate::ids::Index;
use crate::{Fault, files};
use disk::Disk;
use raft::Entry;
use store::Lineage;

/// Replaces the copy durably, unless the lineage that was `written` last has the same marks.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn update(disk: &dyn Disk, written: &mut Option<Lineage>, lineage: &Lineage) -> Result<(), Fault> {
    let is_written = written.as_ref().is_some_and(|written| written.has_marks_of(lineage));
    if lineage.applied == Index(0) || is_written {
        return Ok(());
    }

    files::replace(disk, LINEAGE, line(&lineage.to_string()).as_bytes())?;
    *written = Some(lineage.clone());
    Ok(())
}

/// The copy, if it is readable and intact.
pub fn read(disk: &dyn Disk) -> Option<Lineage> {
    let bytes = files::read(disk, LINEAGE).ok()?;
    let (text, _) = str::from_utf8(&bytes).ok()?.split_once(' ')?;
    if line(text).as_bytes() != bytes {
        return None;
    }

    text.parse().ok()
}

/// The copy for a `store` that this log continues. A power loss can leave the store behind the copy.
pub(crate) fn read_for(disk: &dyn Disk, store: &Lineage, log: &[Entry]) -> Option<Lineage> {
    let saved = read(disk)?;
    let is_logged = log.iter().any(|entry| (entry.index, entry.term) == (saved.applied, saved.term));
    Some(if is_logged && store.applied < saved.applied { saved.back_to(store) } else { saved })
}

/// Drops the marks of the copy, before a snapshot without any replaces the store. They may not be those of the
/// snapshot. Returns what remains.
pub(crate) fn keep_origin(disk: &dyn Disk) -> Result<Option<Lineage>, Fault> {
    let Some(saved) = read(disk) else { return Ok(None) };

    let origin = saved.shortened(0);
    update(disk, &mut None, &origin)?;
    Ok(Some(origin))
}

/// Removes the copy with the data that it describes.
pub(crate) fn forget(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, LINEAGE)
}

/// The contents of the file for the text of a lineage.
fn line(text: &str) -> String {
    format!("{text} {:08x}\n", crc32c::crc32c(text.as_bytes()))
}

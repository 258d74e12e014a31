//! Files with the [entries that a leader has replaced](raft::Append::dropped).
//!
//! A member never reads or deletes them, because it cannot learn whether they were acknowledged. A file has [`MAGIC`],
//! then each entry as a length (u32) and the body of its frame, and then the CRC-32C of all that.

use super::frame::{self, Frame, Record};
use crate::Fault;
use crate::dirs::{DROPPED, RESERVE};
use crate::files::{self, at};
use bytes::{Buf, Bytes};
use disk::{Disk, DiskFile, OpenMode};
use raft::Entry;

const MAGIC: &[u8] = b"QDROPPED";
/// The next file reuses what a failed attempt has left here.
const TEMPORARY: &str = "member/dropped.new";
/// It holds the largest request of the default settings, or thousands of small ones.
const RESERVE_BYTES: usize = 2 << 20;
/// The size from which a part of the file is written.
const WRITE_BYTES: usize = 1 << 20;

/// The path of the file for `entries`, if there are any. Indexes repeat, so it has a checksum.
pub fn path_of(entries: &[Entry]) -> Option<String> {
    let (first, last) = (entries.first()?, entries.last()?);
    let checksum = entries.iter().fold(0, |sum, entry| crc32c::crc32c_append(sum, &entry.data));
    Some(format!("{DROPPED}{}-{}-{checksum:08x}", first.index, last.index))
}

/// Sets space aside for the next file, unless that is done. The log is preallocated, so a member with a full disk still
/// counts for the quorum, and this file must not end that. Another thread may be appending to the log.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn reserve(disk: &dyn Disk) -> Result<(), Fault> {
    let free_bytes = disk.free_bytes(disk::parent(RESERVE)).map_err(at(RESERVE))?;
    // Opening the file for writing separates it from a copy with hard links.
    let len = || disk.open(RESERVE, OpenMode::ReadWrite).and_then(|file| file.len()).unwrap_or(0);
    // The last free space is for the logs.
    if free_bytes.is_some_and(|free| free < 2 * RESERVE_BYTES as u64) || len() == RESERVE_BYTES as u64 {
        return Ok(());
    }
    // Zeros would become a hole in a copy.
    let written = files::replace(disk, RESERVE, &vec![0xff; RESERVE_BYTES]);
    written.inspect_err(|_| drop(disk.remove(&format!("{RESERVE}.tmp"))))
}

/// Writes the file for `entries` durably. The call can be repeated.
pub(crate) fn keep(disk: &dyn Disk, entries: &[Entry]) -> Result<(), Fault> {
    let Some(path) = path_of(entries) else { return Ok(()) };
    if files::exists(disk, &path)? {
        // An attempt that is repeated on a full disk must not need the space twice.
        return disk.sync_dir(disk::parent(DROPPED)).map_err(at(&path));
    }
    let has_space = disk.rename(RESERVE, TEMPORARY).is_ok() || files::exists(disk, TEMPORARY)?;
    let file = disk.open(TEMPORARY, if has_space { OpenMode::ReadWrite } else { OpenMode::Create });
    file.and_then(|file| write(&*file, entries)).map_err(at(TEMPORARY))?;
    files::rename(disk, TEMPORARY, &path)
}

fn write(file: &dyn DiskFile, entries: &[Entry]) -> std::io::Result<()> {
    let (mut part, mut offset, mut checksum) = (MAGIC.to_vec(), 0, 0);
    for entry in entries {
        if part.len() >= WRITE_BYTES {
            file.write_at(offset, &[&part])?;
            (offset, checksum) = (offset + part.len() as u64, crc32c::crc32c_append(checksum, &part));
            part.clear();
        }
        part.extend(((frame::ENTRY_HEAD_BYTES + entry.data.len()) as u32).to_le_bytes());
        part.extend_from_slice(&frame::head(&Frame::Entry(entry))[..frame::ENTRY_HEAD_BYTES]);
        part.extend_from_slice(&entry.data);
    }
    part.extend(crc32c::crc32c_append(checksum, &part).to_le_bytes());
    file.write_at(offset, &[&part])?;
    file.truncate(offset + part.len() as u64)?;
    file.sync()
}

/// A pattern for the paths of all such files, if there are any.
///
/// # Errors
/// If their directory cannot be listed.
pub fn pattern(disk: &dyn Disk) -> Result<Option<String>, Fault> {
    let dir = disk::parent(DROPPED);
    let names = files::list(disk, dir)?.unwrap_or_default();
    Ok(names.iter().any(|name| format!("{dir}/{name}").starts_with(DROPPED)).then(|| format!("{DROPPED}*")))
}

/// Passes the entries in the `bytes` of the file at `path` to `visit`. It may be a last copy, so that includes those
/// of a damaged file, as far as they can be found.
///
/// # Errors
/// If it is damaged, or is another kind of file.
pub fn decode(path: &str, bytes: &Bytes, mut visit: impl FnMut(Entry)) -> Result<(), Fault> {
    let Some((content, checksum)) = bytes.split_last_chunk().filter(|(content, _)| content.starts_with(MAGIC)) else {
        let advice = format!("name the files {DROPPED}*, as a member has written them");
        return Err(Fault::Mismatch(format!("{path} has no dropped entries: {advice}")));
    };
    let mut rest = bytes.slice(MAGIC.len()..);
    while let Some(length) = rest.try_get_u32_le().ok().filter(|length| *length as usize <= rest.len())
        && let Ok(Record::Entry(entry)) = frame::read(path, frame::ENTRY, rest.split_to(length as usize))
    {
        visit(entry);
    }
    if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
        let advice = "Its entries may be wrong or incomplete, so look for the same indexes on the other members";
        return Err(Fault::Mismatch(format!("{path} is corrupt. {advice}")));
    }
    Ok(())
}

//! Durable file operations with errors that name the path.

use crate::Fault;
use bytes::{Buf, Bytes};
use disk::{Disk, DiskFile, OpenMode};
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// For `map_err`.
pub fn at(path: &str) -> impl Fn(io::Error) -> Fault {
    move |source| Fault::File { path: path.to_owned(), source }
}

pub fn exists(disk: &dyn Disk, path: &str) -> Result<bool, Fault> {
    disk.exists(path).map_err(at(path))
}

/// The names in a directory, without stray ones. `None` if `dir` is missing or a file.
pub fn list(disk: &dyn Disk, dir: &str) -> Result<Option<Vec<String>>, Fault> {
    match disk.list(dir) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        listed => Ok(Some(listed.map_err(at(dir))?.into_iter().filter(|name| !is_stray(name)).collect())),
    }
}

pub fn read(disk: &dyn Disk, path: &str) -> Result<Bytes, Fault> {
    let file = disk.open(path, OpenMode::Read).map_err(at(path))?;
    let mut bytes = vec![0; file.len().map_err(at(path))? as usize];
    let read = file.read_at(0, &mut bytes).map_err(at(path))?;
    bytes.truncate(read);
    Ok(bytes.into())
}

/// Creates an empty file and its directory. Replaces an existing file.
pub fn create(disk: &dyn Disk, path: &str) -> Result<Arc<dyn DiskFile>, Fault> {
    let cleared = disk.create_dir(disk::parent(path)).and_then(|()| disk.remove_if_exists(path));
    cleared.and_then(|()| disk.open(path, OpenMode::Create)).map_err(at(path))
}

pub fn write(disk: &dyn Disk, path: &str, bytes: &[u8]) -> Result<(), Fault> {
    let file = create(disk, path)?;
    let written = file.write_at(0, &[bytes]).and_then(|()| file.sync());
    written.and_then(|()| disk.sync_dir(disk::parent(path))).map_err(at(path))
}

/// Like [`write()`], but a crash leaves the old contents or the new ones.
pub fn replace(disk: &dyn Disk, path: &str, bytes: &[u8]) -> Result<(), Fault> {
    let new = format!("{path}.tmp");
    let file = create(disk, &new)?;
    file.write_at(0, &[bytes]).and_then(|()| file.sync()).map_err(at(&new))?;
    rename(disk, &new, path)
}

/// Writes little-endian numbers and their CRC-32C durably. An existing file is overwritten in place, which needs no
/// free space, and is atomic within a sector.
pub fn write_record(disk: &dyn Disk, path: &str, fields: &[u64]) -> Result<(), Fault> {
    let mut bytes: Vec<u8> = fields.iter().flat_map(|field| field.to_le_bytes()).collect();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());

    if !exists(disk, path)? {
        return write(disk, path, &bytes);
    }
    let file = disk.open(path, OpenMode::ReadWrite).map_err(at(path))?;
    file.write_at(0, &[&bytes]).and_then(|()| file.sync()).map_err(at(path))
}

/// The numbers of [`write_record`], if the file exists and is intact.
pub fn read_record<const N: usize>(disk: &dyn Disk, path: &str) -> Result<Option<[u64; N]>, Fault> {
    if !exists(disk, path)? {
        return Ok(None);
    }
    let mut bytes = match read(disk, path) {
        Err(Fault::File { source, .. }) if disk::is_unreadable(&source) => return Ok(None),
        read => read?,
    };

    let is_intact = |(fields, sum): (&[u8], &[u8])| sum.starts_with(&crc32c::crc32c(fields).to_le_bytes());
    Ok(bytes.split_at_checked(8 * N).is_some_and(is_intact).then(|| std::array::from_fn(|_| bytes.get_u64_le())))
}

/// Renames a file within its directory.
pub fn rename(disk: &dyn Disk, from: &str, to: &str) -> Result<(), Fault> {
    disk.rename(from, to).and_then(|()| disk.sync_dir(disk::parent(to))).map_err(at(from))
}

/// Removes a file if it exists.
pub fn remove(disk: &dyn Disk, path: &str) -> Result<(), Fault> {
    match exists(disk, path)? {
        true => disk.remove(path).and_then(|()| disk.sync_dir(disk::parent(path))).map_err(at(path)),
        false => Ok(()),
    }
}

/// Creates or removes an empty marker.
pub fn mark(disk: &dyn Disk, path: &str, is_set: bool) -> Result<(), Fault> {
    if is_set { create_marker(disk, path) } else { remove(disk, path) }
}

/// Creates an empty marker, unless it exists.
pub fn create_marker(disk: &dyn Disk, path: &str) -> Result<(), Fault> {
    if exists(disk, path)? { Ok(()) } else { write(disk, path, b"") }
}

/// Whether file systems, file servers or file managers create an entry with this name by themselves. It is never data.
pub fn is_stray(name: &str) -> bool {
    const OF_FILE_SYSTEMS: [&str; 5] = ["lost+found", ".zfs", ".snap", ".snapshot", ".snapshots"];
    const OF_PROGRAMS: [&str; 7] =
        [".DS_Store", ".directory", "@eaDir", "thumbs.db", "ehthumbs.db", "ehthumbs_vista.db", "desktop.ini"];
    const PREFIXES: [&str; 7] = ["._", ".nfs", ".fuse_hidden", ".smbdelete", ".Apple", ".Trash", ".@__"];
    OF_FILE_SYSTEMS.iter().chain(&OF_PROGRAMS).any(|stray| name.eq_ignore_ascii_case(stray))
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

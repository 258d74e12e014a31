//! Manages the files of received snapshots until Store has installed them.
//!
//! ```text
//!   INDEX.snap.db.N.part  ──complete, durable, checked──▶  INDEX.snap.v2, INDEX.snap.db  ──▶  installed or discarded: removed
//! ```

use super::dirs;
use crate::Fault;
use crate::ids::Index;
use disk::{Disk, DiskFile, LenientFile, OpenMode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The file of a received snapshot.
pub fn snapshot_path(index: Index) -> String {
    format!("{}/{index:016x}.snap.db", dirs::SNAPSHOTS)
}

/// The sidecar file of a received snapshot. It holds the data of the snapshot message. etcd 3.5 puts its v2 store
/// there, which has the true membership.
pub fn sidecar_path(index: Index) -> String {
    format!("{}/{index:016x}.snap.v2", dirs::SNAPSHOTS)
}

/// Creates an empty file for an incoming snapshot and returns it with its path. Replaces a file from before a restart.
/// `number` distinguishes snapshots of the same index.
///
/// # Errors
/// If a disk operation fails.
pub fn begin_snapshot(disk: &dyn Disk, index: Index, number: u64) -> std::io::Result<(String, Arc<dyn DiskFile>)> {
    disk.create_dir(dirs::SNAPSHOTS)?;
    let part = format!("{}.{number}.part", snapshot_path(index));
    let file = recreate(disk, &part)?;
    Ok((part, file))
}

/// Renames the complete and synced snapshot at `part` to its final name, and writes its sidecar, even an empty one.
/// Both are durable on return.
///
/// The sidecar is durable first, and existing files are replaced atomically. A snapshot therefore always has a sidecar,
/// even after a crash.
///
/// # Errors
/// If a disk operation fails. Each name may then refer to the old or the new file.
pub fn commit_snapshot(disk: &dyn Disk, part: &str, index: Index, sidecar: &[u8]) -> std::io::Result<()> {
    let sidecar_part = format!("{part}.beside");
    let file = recreate(disk, &sidecar_part)?;
    let written = file.write_at(0, &[&encode_sidecar(sidecar)]).and_then(|()| file.sync());
    let renamed = written.and_then(|()| disk.rename(&sidecar_part, &sidecar_path(index)));
    if let Err(error) = renamed.and_then(|()| disk.sync_dir(dirs::SNAPSHOTS)) {
        // If this fails, the next start removes the file.
        let _ = disk.remove(&sidecar_part);
        return Err(error);
    }
    disk.rename(part, &snapshot_path(index))?;
    disk.sync_dir(dirs::SNAPSHOTS)
}

fn recreate(disk: &dyn Disk, path: &str) -> std::io::Result<Arc<dyn DiskFile>> {
    disk.remove_if_exists(path)?;
    disk.open(path, OpenMode::Create)
}

/// Encodes a sidecar file: the data, followed by its CRC-32C as four little-endian bytes.
fn encode_sidecar(sidecar: &[u8]) -> Vec<u8> {
    [sidecar, &crc32c::crc32c(sidecar).to_le_bytes()].concat()
}

/// Reference counts of stored snapshots that Core has not rejected. A snapshot of one index can arrive from two
/// senders, or twice from one. The copies share their files, which are removed with the last reference.
#[derive(Debug, Default)]
pub struct ReceivedSnapshots(BTreeMap<Index, usize>);

impl ReceivedSnapshots {
    /// Calls [`commit_snapshot`] and adds a reference. A failure leaves no unreferenced files.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn add(&mut self, disk: &dyn Disk, part: &str, index: Index, sidecar: &[u8]) -> std::io::Result<()> {
        let named = commit_snapshot(disk, part, index, sidecar);
        match &named {
            Ok(()) => *self.0.entry(index).or_default() += 1,
            Err(_) if !self.0.contains_key(&index) => {
                let _ = discard_snapshot(disk, index);
            }
            Err(_) => {}
        }
        named
    }

    /// Drops one reference, and removes the files if it was the last.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn discard(&mut self, disk: &dyn Disk, index: Index, applied: Index) -> std::io::Result<()> {
        // Store has removed the snapshots up to `applied` and will not install them, so their references no longer
        // count.
        self.0.retain(|&of, _| of > applied);
        let left = self.0.remove(&index).map_or(0, |count| count - 1);
        if left > 0 {
            self.0.insert(index, left);
            return Ok(());
        }
        discard_snapshot(disk, index)
    }
}

/// Reads a sidecar. A missing file counts as empty, because data directories of older versions have no empty sidecars.
pub(super) fn read_sidecar(disk: &dyn Disk, index: Index) -> Result<Vec<u8>, Fault> {
    let path = sidecar_path(index);
    let fault = |source| Fault::Log { path: path.clone(), source };
    if !disk.exists(&path).map_err(fault)? {
        return Ok(Vec::new());
    }
    let file = disk.open(&path, OpenMode::Read).map_err(fault)?;
    let mut bytes = vec![0; file.len().map_err(fault)? as usize];
    let read = LenientFile::new(file).read_at(0, &mut bytes).map_err(fault)?;
    bytes.truncate(read);
    let check = bytes.split_off(bytes.len().saturating_sub(4));
    if check != crc32c::crc32c(&bytes).to_le_bytes() {
        return Err(Fault::incomplete(&path, format!("{path} does not match its checksum and is corrupt")));
    }
    Ok(bytes)
}

pub(super) fn open_snapshot(disk: &dyn Disk, index: Index) -> Result<Image, Fault> {
    let path = snapshot_path(index);
    let file = disk.open(&path, OpenMode::Read).map_err(|error| {
        if error.kind() != std::io::ErrorKind::NotFound {
            return store::Fault::disk(&path, error).into();
        }
        let disk::PathAndReason { file, reason } = disk::path_and_reason(&path, &error);
        Fault::incomplete(
            disk::parent(dirs::LOG),
            format!(
                "the write-ahead log starts after index {index}, but the revision log ends before it, and there is no \
                 snapshot to close the gap ({file}: {reason}): it was deleted, or the logs come from different times"
            ),
        )
    })?;
    Ok(Image(file))
}

/// Verifies a whole received snapshot before anything depends on it. `sidecar` describes the expected contents.
///
/// # Errors
/// If the snapshot is incomplete or differs from the one that was sent.
pub fn check_image(disk: &dyn Disk, path: &str, sidecar: &[u8]) -> Result<(), Fault> {
    let fault = |source| Fault::Log { path: path.to_owned(), source };
    let file = disk.open(path, OpenMode::Read).map_err(fault)?;
    Ok(store::snapshot::check(&Image(file), sidecar)?)
}

/// Installs a received snapshot into a store elsewhere. Returns false for one from etcd, which has no checksum.
pub(crate) fn install_verified(disk: &dyn Disk, store: &mut store::Store, index: Index) -> Result<bool, Fault> {
    let (image, sidecar) = (open_snapshot(disk, index)?, read_sidecar(disk, index)?);
    if !store::snapshot::has_chain(&sidecar) {
        return Ok(false);
    }
    let metadata = store::snapshot::Reader::open(&image)?.metadata().clone();
    store.install_with(&image, index, metadata.term, metadata.roster.conf_state().clone(), &sidecar)?;
    Ok(true)
}

/// Removes the received snapshots up to `index`.
pub(crate) fn sweep_snapshots(disk: &dyn Disk, index: Index) -> Result<(), Fault> {
    let fault = |source| Fault::Log { path: dirs::SNAPSHOTS.to_owned(), source };
    let names = match disk.list(dirs::SNAPSHOTS) {
        Ok(names) => names,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(fault(source)),
    };
    for name in names {
        let Some((stem, _)) = name.split_once(".snap.") else { continue };
        if u64::from_str_radix(stem, 16).is_ok_and(|of| Index(of) <= index) {
            // The thread that stores a snapshot may have removed the file meanwhile.
            disk.remove_if_exists(&format!("{}/{name}", dirs::SNAPSHOTS)).map_err(fault)?;
            // The sidecar comes later in the list. A power loss must not restore the snapshot without it.
            if name.ends_with(".snap.db") {
                disk.sync_dir(dirs::SNAPSHOTS).map_err(fault)?;
            }
        }
    }
    Ok(())
}

/// Removes the files of an unreferenced snapshot.
fn discard_snapshot(disk: &dyn Disk, index: Index) -> std::io::Result<()> {
    let image = disk.remove_if_exists(&snapshot_path(index));
    let sidecar = disk.remove_if_exists(&sidecar_path(index));
    image.and(sidecar)
}

/// An open snapshot file, as bolt reads it.
pub(crate) struct Image(pub(crate) Arc<dyn DiskFile>);

impl bolt::ReadAt for Image {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<()> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.0.read_at(offset + filled as u64, &mut buffer[filled..])? {
                0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
                read => filled += read,
            }
        }
        Ok(())
    }

    fn len(&self) -> u64 {
        self.0.len().unwrap_or(0)
    }
}

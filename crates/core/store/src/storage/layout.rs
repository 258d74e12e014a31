//! The directory of the revision log: its location and size limits, and finding and removing its files.

use disk::{Disk, SegmentPosition, SegmentReader};
use std::sync::Arc;

use super::frame::FRAME_CHECKPOINT;
use super::name::{INDEX, Name, TEMPORARY};
use crate::fault::Fault;

/// Where and how a log is written.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: String,
    /// A segment that has reached this length gets a successor.
    pub(crate) segment_bytes: u64,
    /// A frame that has reached this length is followed by another one.
    pub(crate) frame_bytes: usize,
    /// The size of the log's tail that is kept in memory.
    pub(crate) resident_bytes: usize,
    /// The free space that sweeps leave for client writes.
    pub(crate) sweep_reserve_bytes: u64,
}

impl Layout {
    /// The path of a file in the directory.
    pub(super) fn path(&self, file: &str) -> String {
        if self.dir.is_empty() { file.to_owned() } else { format!("{}/{file}", self.dir) }
    }

    /// The free space on the disk, if known.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes(&self.dir).ok().flatten()
    }
}

/// Whether the directory contains a log. The files of an interrupted creation are not a log.
pub(crate) fn exists(disk: &dyn Disk, dir: &str) -> Result<bool, Fault> {
    let disk_fault = |error| Fault::disk(dir, error);
    if !disk.exists(dir).map_err(disk_fault)? {
        return Ok(false);
    }
    for name in disk.list(dir).map_err(disk_fault)?.iter().rev().filter_map(|file| Name::parse(file)) {
        let mut reader = SegmentReader::open(disk, &name.path(dir), SegmentPosition::Last)?;
        if reader.next()?.is_some_and(|frame| frame.kind == FRAME_CHECKPOINT) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the files of an interrupted creation.
pub(super) fn clear(layout: &Layout) -> Result<(), Fault> {
    let Layout { disk, dir, .. } = layout;
    if exists(disk.as_ref(), dir)? {
        return Err(Fault::disk(dir, std::io::ErrorKind::AlreadyExists.into()));
    }
    for file in disk.list(dir).map_err(|error| Fault::disk(dir, error))? {
        if file.ends_with(TEMPORARY) || file == INDEX || Name::parse(&file).is_some() {
            remove(layout, &file)?;
        }
    }
    Ok(())
}

pub(super) fn remove(layout: &Layout, file: &str) -> Result<(), Fault> {
    let path = layout.path(file);
    layout.disk.remove(&path).map_err(|error| Fault::disk(&path, error))
}

//! Segments that recovery no longer needs, but a leader retains for members that catch up.
//!
//! They are renamed, so recovery does not read them. They have no use after a restart, and are deleted then.

use super::segment::{RETAINED_SUFFIX, Segment, retained_path_of};
use crate::Fault;
use crate::ids::Index;
use disk::Disk;
use std::collections::VecDeque;

/// What the log may release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// Recovery does not need the entries up to this index.
    pub index: Index,
    /// Other members need the entries after this index. It is at most `index`.
    pub retained_after: Index,
    /// The limit on the segments that only other members need. They also never take more than the free space that
    /// remains. The oldest are deleted first.
    pub retained_bytes_max: u64,
}

impl Release {
    /// Releases the entries up to `index` and retains none.
    pub fn up_to(index: Index) -> Release {
        Release { index, retained_after: index, retained_bytes_max: 0 }
    }
}

/// The retained segments, oldest first, with their sizes.
#[derive(Debug, Default)]
pub(super) struct Retained(VecDeque<(Segment, u64)>);

impl Retained {
    /// Adds a segment that has its retained name.
    pub fn push(&mut self, segment: Segment, bytes: u64) {
        self.0.push_back((segment, bytes));
    }

    /// Their total size.
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Whether the oldest segment is no longer needed, or must go to meet the limits.
    pub fn has_surplus(&self, disk: &dyn Disk, dir: &str, release: &Release) -> bool {
        let Some((oldest, _)) = self.0.front() else { return false };
        let free_bytes = || disk.free_bytes(dir).ok().flatten().unwrap_or(u64::MAX);
        oldest.last_index <= release.retained_after || self.bytes() > release.retained_bytes_max.min(free_bytes())
    }

    /// Deletes the `count` oldest segments, or all if there are fewer.
    pub fn remove(&mut self, disk: &dyn Disk, dir: &str, count: usize) -> Result<(), Fault> {
        let mut oldest = self.0.drain(..count.min(self.0.len()));
        oldest.try_for_each(|(segment, _)| remove(disk, dir, retained_path_of(dir, segment.sequence)))
    }
}

/// Deletes the segments that an earlier process has retained.
pub(super) fn remove_leftovers(disk: &dyn Disk, dir: &str) -> Result<(), Fault> {
    let names = disk.list(dir).map_err(|source| Fault::Log { path: dir.to_owned(), source })?;
    names
        .iter()
        .filter(|name| name.ends_with(RETAINED_SUFFIX))
        .try_for_each(|name| remove(disk, dir, format!("{dir}/{name}")))
}

/// The space may count as free only when the removal is durable.
fn remove(disk: &dyn Disk, dir: &str, path: String) -> Result<(), Fault> {
    disk.remove_if_exists(&path).and_then(|()| disk.sync_dir(dir)).map_err(|source| Fault::Log { path, source })
}

//! A sweep in progress: copies the live records of adjacent segments to a temporary file.
//!
//! It never changes the log, so the writer can abort it whenever it needs the disk space. `sweep` chooses the segments,
//! starts the rewrite and installs the result.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

use super::layout::Layout;
use super::ledger::KnownDead;
use super::name::Name;
use super::part::Part;
use crate::fault::Fault;
use crate::ids::Index;
use crate::read_context::ReadContext;
use crate::records::CompactionFilter;
use crate::revlog::walk::Walk;

/// After a rewrite runs out of space, the next one waits until the log has grown by at least 1/N of a segment.
const PAUSE_SHARE: u64 = 8;

/// The cost of skipping a record, as a share of its size. The reads of its neighbours may include it.
const SKIPPED_SHARE: u32 = 4;

/// The conditions for retrying after a rewrite ran out of space. Without them, a disk that reports free space but
/// rejects writes (quota, no inodes) would be filled repeatedly.
#[derive(Debug)]
pub(crate) struct Backoff {
    /// Retry when the log has reached this size.
    pub(super) size_bytes: u64,
    /// Also retry when this much space is free.
    pub(super) free_bytes: Option<u64>,
    /// Whether the aborted run consisted of dead segments. If not, dead segments may be tried at once.
    pub(super) was_dead: bool,
}

/// A rewrite in progress.
#[derive(Debug)]
pub(crate) struct Sweep {
    /// The run: positions of its first and last segment in the log.
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) name: Name,
    /// The names of the segments being replaced.
    pub(super) replaced: Vec<Name>,
    pub(super) part: Part,
    pub(super) walk: Walk,
    pub(super) filter: CompactionFilter,
    /// The revision that all older segments are cleaned to. Deletions up to it may be dropped.
    pub(super) droppable: i64,
    pub(super) compacted: i64,
    /// That compaction is durable when this entry is.
    pub(super) compacted_by: Index,
    pub(super) known_dead: KnownDead,
    /// Whether the new file is complete and durable.
    pub(super) is_copied: bool,
    /// The hash chain contribution of the run.
    pub(super) sum: u64,
    pub(super) is_dead: bool,
}

/// A rewrite that the writer can abort while another thread runs its steps.
#[derive(Clone)]
pub(crate) struct SharedSweep(Arc<Mutex<Option<Box<Sweep>>>>);

impl SharedSweep {
    pub(crate) fn new(sweep: Box<Sweep>) -> SharedSweep {
        SharedSweep(Arc::new(Mutex::new(Some(sweep))))
    }

    /// Processes about `budget_bytes` more, unless the rewrite was aborted. Returns the unused ones.
    pub(crate) fn step(&self, context: &ReadContext<'_>, budget_bytes: u64) -> Result<u64, Fault> {
        self.lock().as_mut().map_or(Ok(0), |sweep| sweep.step(context, budget_bytes))
    }

    /// Whether it replaces only segments that count as dead.
    pub(super) fn is_dead(&self) -> bool {
        self.lock().as_ref().is_some_and(|sweep| sweep.is_dead)
    }

    /// Takes the rewrite, after its running step.
    pub(crate) fn take(&self) -> Option<Box<Sweep>> {
        self.lock().take()
    }

    /// Takes the rewrite if its file is complete.
    pub(crate) fn take_if_copied(&self) -> Option<Box<Sweep>> {
        self.lock().take_if(|sweep| sweep.is_copied)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<Sweep>>> {
        self.0.lock()
    }
}

impl Sweep {
    fn step(&mut self, context: &ReadContext<'_>, mut left: u64) -> Result<u64, Fault> {
        while !self.is_copied && left > 0 {
            let Some(found) = self.walk.next().filter(|found| found.segment <= self.last) else {
                // Dropped records still contribute to the hash chain.
                self.part.dropped(self.sum.wrapping_sub(self.part.sum()));
                self.part.close()?;
                self.is_copied = true;
                break;
            };
            // A dead deletion may still be needed, see `droppable`.
            if !found.entry.tombstone && self.known_dead.contains(&found) {
                left = left.saturating_sub(found.entry.size.div_ceil(SKIPPED_SHARE).into());
                continue;
            }
            left = left.saturating_sub(found.entry.size.into());
            let record = self.walk.read(&found)?;
            let change = record.change();
            let main = change.revision.main;
            // Use the compacted revision from the start of the sweep and ignore later compactions. A key may have
            // changed since, but its state at that revision has not.
            let survives = self.filter.survives(context, &change);
            if survives || (change.tombstone && main < self.compacted && main > self.droppable) {
                self.part.copy(&found.entry, change.kv, record.item())?;
            }
        }
        self.part.sync_some().map(|()| left)
    }

    /// Aborts the rewrite and removes its file, best effort. `log_bytes` is the current size of the log.
    pub(crate) fn abort(self, layout: &Layout, log_bytes: u64) -> Backoff {
        let (path, is_dead) = (self.part.path().to_owned(), self.is_dead);
        // Close the file first, because an open file keeps its space.
        drop(self);
        abort(layout, log_bytes, &path, is_dead)
    }
}

/// Removes the temporary file at `path`. Returns the conditions for a retry.
pub(super) fn abort(layout: &Layout, log_bytes: u64, path: &str, was_dead: bool) -> Backoff {
    let free_before = layout.free_bytes();
    // A leftover file is removed by the next rewrite, or when the log is opened. The space is free once the removal is
    // durable.
    let _ = layout.disk.remove(path).and_then(|()| layout.disk.sync_dir(&layout.dir));
    let free = layout.free_bytes();
    // Wait until the log has grown by about as much as the aborted rewrite wrote.
    let written = free.zip(free_before).map_or(0, |(free, before)| free.saturating_sub(before));
    let mut pause = written.max(layout.segment_bytes / PAUSE_SHARE);
    if was_dead && let Some(free) = free {
        // Retry before the disk fills up, because this rewrite frees more than it needs.
        pause = pause.min(free / 2);
    }
    let free_bytes = free.map(|free| free.saturating_add(pause));
    Backoff { size_bytes: log_bytes + pause, free_bytes, was_dead }
}

//! A sweep in progress: copies the live records of adjacent segments to a temporary file.
//!
//! It never changes the log, so the writer can abort it whenever it needs the disk space. `sweep` chooses the segments,
//! starts the rewrite and installs the result.

use disk::Disk;

use super::layout::Layout;
use super::log::Log;
use super::name::Name;
use super::part::Part;
use super::walk::{Found, Walk};
use crate::fault::Fault;
use crate::moment::Moment;
use crate::records::Survival;
use crate::state::State;

/// After one that found no room another one waits until the log has grown by this part of a segment, or more.
const PAUSE_SHARE: u64 = 8;

/// A rewriting that found no room: what must happen before another one is begun. A disk that is full without saying so (a
/// quota, no more files) would be filled again and again otherwise.
#[derive(Debug)]
pub(crate) struct GaveUp {
    /// The log has become so long,
    pub(super) size_bytes: u64,
    /// or there is so much room.
    pub(super) free_bytes: Option<u64>,
    /// It was one of dead segments. After any other one these are still worth a try.
    pub(super) was_dead: bool,
}

/// A rewriting under way.
#[derive(Debug)]
pub(crate) struct Sweep<D: Disk> {
    /// The run: positions of its first and last segment in the log.
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) name: Name,
    /// Names of what is rewritten.
    pub(super) replaced: Vec<Name>,
    pub(super) part: Part<D>,
    pub(super) walk: Walk<D::File>,
    pub(super) survival: Survival,
    /// What all older segments are cleaned to: deletions up to here may go.
    pub(super) droppable: i64,
    pub(super) compacted: i64,
    /// A record that is not judged yet.
    pub(super) next: Option<Found>,
    /// Whether all records have been looked at.
    pub(super) read: bool,
    /// What the run adds to the hash chain.
    pub(super) sum: u64,
    pub(super) is_dead: bool,
}

impl<D: Disk> Sweep<D> {
    /// Goes on for about so many bytes. Returns how many were looked at, and whether the run is read to its end.
    pub(crate) fn step(&mut self, log: &Log<D::File>, state: &State, budget_bytes: u64) -> Result<(u64, bool), Fault> {
        let mut left = budget_bytes;
        let moment =
            Moment { keys: &state.keys, log, batch: None, revision: state.revision, compacted: state.compacted };
        while !self.read && left > 0 {
            let found = match self.next.take() {
                Some(found) => found,
                None => {
                    let Some(found) = self.walk.next_change()?.filter(|found| found.segment <= self.last) else {
                        self.read = true;
                        break;
                    };
                    left = left.saturating_sub(found.record.size_bytes() as u64);
                    found
                }
            };
            let record = &found.record;
            let change = record.change();
            let main = change.revision.main;
            // Only its own compaction decides, whatever was compacted since: a key that is looked up now may have
            // changed, but what it was then has not.
            let Some(survives) = self.survival.survives(&moment, record, &mut left)? else {
                self.next = Some(found);
                break;
            };
            if survives || (change.tombstone && main < self.compacted && main > self.droppable) {
                self.part.copy(&change, record.item())?;
            }
        }
        self.part.sync_some()?;
        Ok((budget_bytes - left, self.read))
    }

    /// Forgets it, as far as possible.
    pub(crate) fn give_up(self, layout: &Layout<D>, log_bytes: u64) -> GaveUp {
        let (path, is_dead) = (self.part.path().to_owned(), self.is_dead);
        // Files that are open keep their room.
        drop(self);
        give_up(layout, log_bytes, &path, is_dead)
    }
}

/// Removes what a rewriting has written at `path`. Says when another one may be begun.
pub(super) fn give_up<D: Disk>(layout: &Layout<D>, log_bytes: u64, path: &str, was_dead: bool) -> GaveUp {
    let free_before = layout.free_bytes();
    // What stays is removed when the next one begins, or when the log is opened. The room is free when the name is gone
    // for good.
    let _ = layout.disk.remove(path).and_then(|()| layout.disk.sync_dir(&layout.dir));
    let free = layout.free_bytes();
    // About as much as it had written is to be written by others first.
    let written = free.zip(free_before).map_or(0, |(free, before)| free.saturating_sub(before));
    let mut pause = written.max(layout.segment_bytes / PAUSE_SHARE);
    if was_dead && let Some(free) = free {
        // While there is room for it: what it gives back is more than it takes.
        pause = pause.min(free / 2);
    }
    let free_bytes = free.map(|free| free.saturating_add(pause));
    GaveUp { size_bytes: log_bytes + pause, free_bytes, was_dead }
}

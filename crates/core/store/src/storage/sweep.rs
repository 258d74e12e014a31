//! Sweeps reclaim disk space: a run of adjacent, mostly dead segments is rewritten as one segment of its live records.
//!
//! The new segment is written under a temporary name, in steps sized by the caller, then synced and renamed. The rename
//! is the commit point. From then on, a record whose location refers to a replaced segment is found by revision. The
//! old files are removed, but views that hold them can still read them. A crash leaves either a temporary file, or both
//! the old and the new segments. Opening the log resolves this by file name (`name`).
//!
//! A compacted deletion may be dropped only if no older segment can still hold a put of its key. Otherwise the key
//! would reappear after a restart. So every rewritten segment stores the compacted revision that it was cleaned to.
//!
//! A run that frees many times the space that it needs is rewritten first, and may use all free space. Every other
//! rewrite leaves a reserve for client writes.

use std::sync::Arc;

use super::layout::remove;
use super::name::{Name, TEMPORARY};
use super::part::{Origin, Part};
use super::rewrite::{Backoff, Sweep, abort};
use super::writer::Writer;
use crate::fault::Fault;
use crate::ids::Index;
use crate::records::CompactionFilter;
use crate::revlog::segment::Segment;
use crate::state::State;

/// The size of one read.
const READ_BYTES: usize = 256 << 10;

/// A segment is worth rewriting if less than 1/N of it is live.
const LIVE_SHARE: u64 = 2;

/// During defragmentation, a segment is worth rewriting if more than 1/N of it is dead.
const DEAD_SHARE_DEFRAGMENTING: u64 = 8;

/// The maximum size of a rewritten segment without records. Such a segment is not worth rewriting on its own.
const SWEPT_BYTES_MIN: u64 = 256;

/// A defragmentation does not seal a smaller segment. The checkpoint of its successor would cancel the gain.
const SEALED_BYTES_MIN: u64 = 2 << 10;

/// A segment below 1/N of the full size is merged into a neighbour that is rewritten.
const SMALL_SHARE: u64 = 8;

/// This many consecutive small segments are merged even if they are entirely live.
const SMALL_RUN: usize = 8;

/// The maximum framing overhead of a rewrite: 1/N of the records, plus one page.
const FRAMES_SHARE: u64 = 64;
const FRAMES_BYTES: u64 = 4 << 10;

/// A segment counts as dead if at most 1/N of it is live.
const DEAD_SHARE: u64 = 16;

/// Dead segments are rewritten together only if that needs at most 1/N of the free space, because clients keep writing.
const JOINED_SHARE: u64 = 8;

/// Neighbouring segments that are worth rewriting.
#[derive(Clone, Copy, Debug)]
struct Run {
    /// The positions of the first and last segment in the log.
    first: usize,
    last: usize,
    /// Whether all of them count as dead.
    is_dead: bool,
}

/// Dead records that cannot be reclaimed, because there is no space to rewrite the live records of their segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockedSweep {
    /// The bytes of dead data.
    pub dead_bytes: u64,
    /// The free space needed to start reclaiming it.
    pub required_bytes: u64,
    /// The current free space, if known.
    pub free_bytes: Option<u64>,
}

/// The result of trying to start a rewrite.
pub(crate) enum SweepStart {
    /// The rewrite has started.
    Sweep(Box<Sweep>),
    /// No run qualifies, or the backoff has not ended.
    Nothing,
    /// The disk has no space for the new file.
    NoSpace(Backoff),
}

impl Sweep {
    /// Whether a rewrite can start.
    pub(crate) fn is_due(writer: &Writer) -> bool {
        next_run(writer).is_some()
    }

    /// Starts rewriting the first eligible run that fits on the disk, if any.
    pub(crate) fn begin(writer: &mut Writer, state: &State) -> Result<SweepStart, Fault> {
        let Some(Run { first, last, is_dead, .. }) = next_run(writer) else { return Ok(SweepStart::Nothing) };
        let sealed = &writer.log.sealed;
        let replaced = writer.names[first..=last].to_vec();
        let generation = replaced.iter().map(|name| name.generation).max().unwrap_or(0) + 1;
        let name = Name { first: replaced[0].first, last: replaced[last - first].last, generation };
        let path = name.path(&writer.layout.dir) + TEMPORARY;
        let origin = Origin { chain: sealed[last].summary.chain, cleaned: state.compacted };
        let id = writer.next_id;
        writer.next_id += 1;
        let seed = sealed[first].chain_seed;
        // An aborted rewrite may have left its file.
        writer.layout.disk.remove_if_exists(&path).map_err(|error| Fault::disk(&path, error))?;
        let part = match Part::create(&*writer.layout.disk, path.clone(), name.last, seed, id, Some(origin)) {
            Err(fault) if fault.is_full() => {
                return Ok(SweepStart::NoSpace(abort(&writer.layout, writer.size_bytes(), &path, is_dead)));
            }
            part => part?,
        };
        let droppable = sealed[..first].iter().map(|segment| segment.summary.cleaned).min().unwrap_or(i64::MAX);
        let walk = writer.log.walk_in(first, READ_BYTES);
        let filter = CompactionFilter::new(state.compacted);
        let compacted = state.compacted;
        let sums = sealed[first..=last].iter().flat_map(|segment| [segment.summary.sum, segment.summary.dropped]);
        let sweep = Sweep {
            first,
            last,
            name,
            replaced,
            part,
            walk,
            filter,
            droppable,
            compacted,
            compacted_by: writer.background.compacted_by,
            known_dead: writer.ledger.known_in(&sealed[first..=last]),
            is_copied: false,
            sum: sums.fold(0, u64::wrapping_add),
            is_dead,
        };
        Ok(SweepStart::Sweep(Box::new(sweep)))
    }

    /// Replaces the old segments with the new one and returns the number of bytes freed. If the disk is full, it leaves
    /// the log unchanged and returns the backoff.
    pub(crate) fn finish(self, writer: &mut Writer) -> Result<Result<u64, Backoff>, Fault> {
        assert!(self.is_copied, "the whole run has been copied");
        let Sweep { first, last, name, replaced, part, compacted_by, is_dead, .. } = self;
        let (disk, dir) = (writer.layout.disk.clone(), writer.layout.dir.clone());
        let temporary = part.path().to_owned();
        let mut segment = match complete(part, writer, compacted_by, &name.path(&dir)) {
            Err(fault) if fault.is_full() => {
                return Ok(Err(abort(&writer.layout, writer.size_bytes(), &temporary, is_dead)));
            }
            segment => segment?,
        };
        // The rename has committed the rewrite, so any later failure is a fault.
        disk.sync_dir(&dir).map_err(|error| Fault::disk(&dir, error))?;
        let new_bytes = segment.summary.len;
        let sealed = Arc::make_mut(&mut writer.log.sealed);
        segment.summary.end = sealed[last].summary.end;
        let mut old_bytes = 0;
        for segment in sealed.splice(first..=last, [Arc::new(segment)]) {
            old_bytes += segment.summary.len;
            writer.ledger.forget(segment.id);
        }
        writer.ledger.recount(sealed);
        writer.names.splice(first..=last, [name]);
        for name in &replaced {
            remove(&writer.layout, &name.file())?;
        }
        // Make the removals durable, because the next rewrite and client writes need the space.
        disk.sync_dir(&dir).map_err(|error| Fault::disk(&dir, error))?;
        Ok(Ok(old_bytes.saturating_sub(new_bytes)))
    }
}

/// Whether the running rewrite has too little free space to continue.
pub(crate) fn lacks_space(writer: &Writer) -> bool {
    let Some(sweep) = &writer.background.sweep else { return false };
    writer.layout.free_bytes().is_some_and(|free| free <= reserve_bytes(writer, sweep.is_dead()))
}

/// Renames a rewritten segment, which is durable.
fn complete(part: Part, writer: &mut Writer, compacted_by: Index, path: &str) -> Result<Segment, Fault> {
    let temporary = part.path().to_owned();
    let segment = part.into_log().active;
    // The compaction, and with it the superseding changes, must be durable before the dead records are removed.
    if writer.durable() < compacted_by {
        // The flush must not wait for space, because this rewrite may be holding it.
        writer.try_flush()?;
        writer.sync()?;
    }
    writer.layout.disk.rename(&temporary, path).map_err(|error| Fault::disk(path, error))?;
    Ok(Segment { path: path.into(), ..segment })
}

/// The dead data that cannot be reclaimed for lack of free space, if any.
pub(crate) fn blocked(writer: &Writer) -> Option<BlockedSweep> {
    choose(writer, None)?;
    if next_run(writer).is_some() {
        return None;
    }
    let dirty = (0..writer.log.sealed.len()).filter(|&at| is_dirty(writer, at));
    let needs = dirty.map(|at| needs_bytes(live_bytes(writer, at)) + reserve_bytes(writer, is_dead(writer, at)));
    Some(BlockedSweep {
        dead_bytes: writer.size_bytes().saturating_sub(writer.size_in_use_bytes()),
        required_bytes: needs.min()?,
        free_bytes: writer.layout.free_bytes(),
    })
}

fn live_bytes(writer: &Writer, at: usize) -> u64 {
    writer.ledger.live_bytes(&writer.log.sealed[at])
}

/// The maximum space needed to rewrite `live` bytes.
fn needs_bytes(live: u64) -> u64 {
    live + live / FRAMES_SHARE + FRAMES_BYTES
}

/// Whether a sealed segment is worth rewriting by itself.
fn is_dirty(writer: &Writer, at: usize) -> bool {
    is_worth_rewriting(writer, &writer.log.sealed[at])
}

fn is_worth_rewriting(writer: &Writer, segment: &Segment) -> bool {
    let (live, len) = (writer.ledger.live_bytes(segment), segment.summary.len);
    let is_fragmented = needs_bytes(live) * DEAD_SHARE_DEFRAGMENTING < len * (DEAD_SHARE_DEFRAGMENTING - 1);
    len > SWEPT_BYTES_MIN && (live * LIVE_SHARE < len || (writer.background.is_defragmenting && is_fragmented))
}

/// Seals the active segment if it is worth rewriting. Only sealed segments are rewritten.
pub(crate) fn seal_if_dirty(writer: &mut Writer, state: &State) -> Result<(), Fault> {
    let active = &writer.log.active;
    if active.summary.len > SEALED_BYTES_MIN && is_worth_rewriting(writer, active) {
        writer.seal(state)
    } else {
        Ok(())
    }
}

/// Whether a segment counts as dead: rewriting it frees much more space than it needs.
fn is_dead(writer: &Writer, at: usize) -> bool {
    let (live, len) = (live_bytes(writer, at), writer.log.sealed[at].summary.len);
    live * DEAD_SHARE <= len && needs_bytes(live) * 2 <= len
}

/// The free space that a rewrite must leave. A rewrite of dead segments needs no reserve, because it frees space
/// quickly.
fn reserve_bytes(writer: &Writer, is_dead: bool) -> u64 {
    if is_dead { 0 } else { writer.layout.sweep_reserve_bytes }
}

/// The first run that is worth rewriting and fits on the disk, unless a backoff is in effect.
fn next_run(writer: &Writer) -> Option<Run> {
    // This is called often and there is usually no run, so check that before querying the free space.
    choose(writer, None)?;
    let free = writer.layout.free_bytes();
    let chosen = choose(writer, free)?;
    let may_begin = |backoff: &Backoff| {
        let has_space = free.zip(backoff.free_bytes).is_some_and(|(free, wanted)| free >= wanted);
        has_space || writer.size_bytes() >= backoff.size_bytes || (chosen.is_dead && !backoff.was_dead)
    };
    writer.background.backoff.as_ref().is_none_or(may_begin).then_some(chosen)
}

/// The first run of sealed segments that is worth rewriting and whose live records fit in `free` bytes. Runs of dead
/// segments take priority.
fn choose(writer: &Writer, free: Option<u64>) -> Option<Run> {
    choose_of(writer, free, Candidates::Dead).or_else(|| choose_of(writer, free, Candidates::All))
}

/// The segments that a sweep may choose from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Candidates {
    Dead,
    All,
}

fn choose_of(writer: &Writer, free: Option<u64>, candidates: Candidates) -> Option<Run> {
    let only_dead = candidates == Candidates::Dead;
    let sealed = &writer.log.sealed;
    let full = writer.layout.segment_bytes;
    let fits = |live: u64| free.is_none_or(|free| needs_bytes(live) + reserve_bytes(writer, only_dead) <= free);
    let joined_fits = |live: u64| match free {
        Some(free) if only_dead => needs_bytes(live) * JOINED_SHARE <= free,
        _ => fits(live),
    };
    let is_small = |at: usize| sealed[at].summary.len < full / SMALL_SHARE;
    let joins = |at: usize| if only_dead { is_dead(writer, at) } else { is_dirty(writer, at) || is_small(at) };
    let mut at = 0;
    while at < sealed.len() {
        let mut bytes = live_bytes(writer, at);
        if !joins(at) || !fits(bytes) {
            at += 1;
            continue;
        }
        let mut last = at;
        while last + 1 < sealed.len() && joins(last + 1) {
            let more = bytes + live_bytes(writer, last + 1);
            if more > full || !joined_fits(more) {
                break;
            }
            last += 1;
            bytes = more;
        }
        if (at..=last).any(|at| is_dirty(writer, at)) || last - at + 1 >= SMALL_RUN {
            return Some(Run { first: at, last, is_dead: only_dead });
        }
        at = last + 1;
    }
    None
}

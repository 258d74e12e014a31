//! Giving room back: a run of neighbouring segments, mostly dead, becomes one segment with what is alive.
//!
//! It is written aside under a temporary name, in steps as long as the caller likes, synced, and then given its name: that
//! one rename is the change. From then on the log finds records there, by their revision where a place names a segment
//! that is gone; the old files are removed, and views that hold them go on reading them. A crash leaves a temporary file,
//! or both, and opening the log tells which counts (`name`).
//!
//! A deletion that compaction has passed may only be dropped when no older segment can still hold a put of its key, which
//! would come back to life on a restart. So every rewritten segment remembers what it was cleaned to.
//!
//! What is dead goes first: a run that gives back many times what it takes is rewritten before all others, and may take the
//! last of the disk's room for that. Every other one leaves some to clients.

use std::sync::Arc;

use disk::Disk;

use super::layout::remove;
use super::name::{Name, TEMPORARY};
use super::part::{Origin, Part};
use super::rewrite::{GaveUp, Sweep, give_up};
use super::segment::Segment;
use super::writer::Writer;
use crate::fault::Fault;
use crate::records::Survival;
use crate::revision::Revision;
use crate::state::State;

/// How much is read at once.
const READ_BYTES: usize = 256 << 10;

/// A segment is worth rewriting when no more than one part in this many is alive.
const LIVE_SHARE: u64 = 2;

/// While an operator waits for the room, it is when more than one part in this many is dead.
const DEAD_SHARE_THOROUGH: u64 = 8;

/// What is left of a segment without records is not longer than this, and not worth rewriting by itself.
const SWEPT_BYTES_MIN: u64 = 256;

/// A segment shorter than this part of a full one joins a neighbour that is rewritten.
const SMALL_SHARE: u64 = 8;

/// So many small segments in a row are joined even if all of them is alive.
const SMALL_RUN: usize = 8;

/// What a rewriting takes beside the records, at most: one part in so many, and a page.
const FRAMES_SHARE: u64 = 64;
const FRAMES_BYTES: u64 = 4 << 10;

/// A segment of which no more than one part in this many is alive is as good as dead.
const DEAD_SHARE: u64 = 16;

/// Dead segments are rewritten together only if that takes no more than one part in this many of the free room: clients write
/// meanwhile.
const JOINED_SHARE: u64 = 8;

/// Neighbouring segments that are worth rewriting.
#[derive(Clone, Copy, Debug)]
struct Run {
    /// Positions of the first and the last in the log.
    first: usize,
    last: usize,
    /// All of them are as good as dead.
    is_dead: bool,
}

/// Dead records that keep their room because there is none to rewrite what lives beside them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// Bytes that nobody can read any more.
    pub dead_bytes: u64,
    /// So much must be free on the disk before the first of them are given back.
    pub needs_bytes: u64,
    /// So much is free, if the disk says.
    pub free_bytes: Option<u64>,
}

/// What came of the wish to begin a rewriting.
pub(crate) enum Begun<D: Disk> {
    /// It is under way.
    Sweep(Box<Sweep<D>>),
    /// No run is worth it, or it is too early for another one.
    Nothing,
    /// The disk has no room for its file.
    NoRoom(GaveUp),
}

impl<D: Disk> Sweep<D> {
    /// Whether there is a run to begin on.
    pub(crate) fn is_due(writer: &Writer<D>) -> bool {
        run(writer).is_some()
    }

    /// Begins on the first run in need for which there is room, if any is.
    pub(crate) fn begin(writer: &mut Writer<D>, state: &State) -> Result<Begun<D>, Fault> {
        let Some(Run { first, last, is_dead, .. }) = run(writer) else { return Ok(Begun::Nothing) };
        let sealed = &writer.log.sealed;
        let replaced = writer.names[first..=last].to_vec();
        let generation = replaced.iter().map(|name| name.generation).max().unwrap_or(0) + 1;
        let name = Name { first: replaced[0].first, last: replaced[last - first].last, generation };
        let path = name.path(&writer.layout.dir) + TEMPORARY;
        let origin = Origin { chain: sealed[last].chain, cleaned: state.compacted };
        let id = writer.next_id;
        writer.next_id += 1;
        let seed = sealed[first].chain_seed;
        // One that was given up for want of room may have left its file.
        writer.layout.disk.remove_if_there(&path).map_err(|error| Fault::disk(&path, error))?;
        let part = match Part::create(&writer.layout.disk, path.clone(), name.last, seed, id, Some(origin)) {
            Err(fault) if fault.is_full() => {
                return Ok(Begun::NoRoom(give_up(&writer.layout, writer.size_bytes(), &path, is_dead)));
            }
            part => part?,
        };
        let droppable = sealed[..first].iter().map(|segment| segment.cleaned).min().unwrap_or(i64::MAX);
        let start = sealed[first].span.map_or(Revision::default(), |(first, _)| first);
        let walk = writer.log.walk_in(first, start, READ_BYTES);
        let survival = Survival::new(state.compacted);
        let compacted = state.compacted;
        let sum = sealed[first..=last].iter().fold(0u64, |sum, segment| sum.wrapping_add(segment.sum));
        let (next, read) = (None, false);
        let sweep =
            Sweep { first, last, name, replaced, part, walk, survival, droppable, compacted, next, read, sum, is_dead };
        Ok(Begun::Sweep(Box::new(sweep)))
    }

    /// Whether the disk has room to go on.
    pub(crate) fn has_room(&self, writer: &Writer<D>) -> bool {
        writer.layout.free_bytes().is_none_or(|free| free > leaves_bytes(writer, self.is_dead))
    }

    /// Puts the new segment in the place of the old ones. Returns how many bytes that gives back, or, if the disk is full,
    /// what must happen before another rewriting. Then everything is as it was.
    pub(crate) fn finish(self, writer: &mut Writer<D>) -> Result<Result<u64, GaveUp>, Fault> {
        assert!(self.read, "a run is rewritten as a whole");
        let Sweep { first, last, name, replaced, mut part, sum, is_dead, .. } = self;
        // What the records that are not kept have added to the chain stays in it.
        part.dropped(sum.wrapping_sub(part.sum()));
        let (disk, dir) = (writer.layout.disk.clone(), writer.layout.dir.clone());
        let temporary = part.path().to_owned();
        let segment = match complete(part, writer, &name.path(&dir)) {
            Err(fault) if fault.is_full() => {
                return Ok(Err(give_up(&writer.layout, writer.size_bytes(), &temporary, is_dead)));
            }
            segment => segment?,
        };
        // The name counts now, so any failure from here on is a fault.
        disk.sync_dir(&dir).map_err(|error| Fault::disk(&dir, error))?;
        let new_bytes = segment.len;
        let sealed = Arc::make_mut(&mut writer.log.sealed);
        let mut old_bytes = 0;
        for segment in sealed.splice(first..=last, [Arc::new(segment)]) {
            old_bytes += segment.len;
            writer.ledger.forget(segment.id);
        }
        writer.ledger.recount(sealed);
        writer.names.splice(first..=last, [name]);
        for name in &replaced {
            remove(&writer.layout, &name.file())?;
        }
        // The next rewriting, and clients, count on the room.
        disk.sync_dir(&dir).map_err(|error| Fault::disk(&dir, error))?;
        Ok(Ok(old_bytes.saturating_sub(new_bytes)))
    }
}

/// Makes a rewritten segment durable and gives it its name.
fn complete<D: Disk>(part: Part<D>, writer: &mut Writer<D>, path: &str) -> Result<Segment<D::File>, Fault> {
    let temporary = part.path().to_owned();
    let segment = part.finish()?;
    // The compaction that killed the records, and the changes after them, must not be lost while the records are gone.
    // Nor does anybody wait for room that is taken here.
    writer.try_flush()?;
    writer.sync()?;
    writer.layout.disk.rename(&temporary, path).map_err(|error| Fault::disk(path, error))?;
    Ok(segment.renamed(path.to_owned()))
}

/// What stays in its segments because the disk has no room, if anything does.
pub(crate) fn held<D: Disk>(writer: &Writer<D>) -> Option<Held> {
    choose(writer, None)?;
    if run(writer).is_some() {
        return None;
    }
    let dirty = (0..writer.log.sealed.len()).filter(|&at| is_dirty(writer, at));
    let needs = dirty.map(|at| needs_bytes(live_bytes(writer, at)) + leaves_bytes(writer, is_dead(writer, at)));
    Some(Held {
        dead_bytes: writer.size_bytes().saturating_sub(writer.size_in_use_bytes()),
        needs_bytes: needs.min()?,
        free_bytes: writer.layout.free_bytes(),
    })
}

fn live_bytes<D: Disk>(writer: &Writer<D>, at: usize) -> u64 {
    writer.ledger.live_bytes(&writer.log.sealed[at])
}

/// What it takes to rewrite so many bytes, at most.
fn needs_bytes(live: u64) -> u64 {
    live + live / FRAMES_SHARE + FRAMES_BYTES
}

/// Whether a segment is worth rewriting by itself.
fn is_dirty<D: Disk>(writer: &Writer<D>, at: usize) -> bool {
    let (live, len) = (live_bytes(writer, at), writer.log.sealed[at].len);
    let is_worth_it = match writer.background.is_thorough {
        true => needs_bytes(live) * DEAD_SHARE_THOROUGH < len * (DEAD_SHARE_THOROUGH - 1),
        false => live * LIVE_SHARE < len,
    };
    is_worth_it && len > SWEPT_BYTES_MIN
}

/// Whether a segment is as good as dead: to rewrite it gives back much more than it takes.
fn is_dead<D: Disk>(writer: &Writer<D>, at: usize) -> bool {
    let (live, len) = (live_bytes(writer, at), writer.log.sealed[at].len);
    live * DEAD_SHARE <= len && needs_bytes(live) * 2 <= len
}

/// So much of the disk's room a rewriting does not touch. One of dead segments gives back at once what it takes.
fn leaves_bytes<D: Disk>(writer: &Writer<D>, is_dead: bool) -> u64 {
    if is_dead { 0 } else { writer.layout.sweep_leaves_bytes }
}

/// The first run that is worth rewriting and has room, unless it is too early for another one.
fn run<D: Disk>(writer: &Writer<D>) -> Option<Run> {
    // Asked often, and there is mostly none: then the disk need not be asked.
    choose(writer, None)?;
    let free = writer.layout.free_bytes();
    let chosen = choose(writer, free)?;
    let may_begin = |gave_up: &GaveUp| {
        let has_room = free.zip(gave_up.free_bytes).is_some_and(|(free, wanted)| free >= wanted);
        has_room || writer.size_bytes() >= gave_up.size_bytes || (chosen.is_dead && !gave_up.was_dead)
    };
    writer.background.gave_up.as_ref().is_none_or(may_begin).then_some(chosen)
}

/// The first run of sealed segments that is worth rewriting and whose living part fits on a disk with `free` bytes: of those
/// that are as good as dead, or else of all.
fn choose<D: Disk>(writer: &Writer<D>, free: Option<u64>) -> Option<Run> {
    choose_of(writer, free, true).or_else(|| choose_of(writer, free, false))
}

fn choose_of<D: Disk>(writer: &Writer<D>, free: Option<u64>, only_dead: bool) -> Option<Run> {
    let sealed = &writer.log.sealed;
    let full = writer.layout.segment_bytes;
    let fits = |live: u64| free.is_none_or(|free| needs_bytes(live) + leaves_bytes(writer, only_dead) <= free);
    let joined_fits = |live: u64| match free {
        Some(free) if only_dead => needs_bytes(live) * JOINED_SHARE <= free,
        _ => fits(live),
    };
    let is_small = |at: usize| sealed[at].len < full / SMALL_SHARE;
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

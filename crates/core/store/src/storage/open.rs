//! Opens a log: finds its segments, and rebuilds the state from them and from the index file.
//!
//! The log ends with the last segment that starts with a checkpoint. A later segment was still being created when the
//! process exited. It holds no acknowledged data and is removed. A torn tail is truncated, along with the frames of an
//! incomplete batch. A gap anywhere else is a fault that reports file and offset.
//!
//! The index file is only a cache. If anything is wrong with it or disagrees with it, it is removed and all segments
//! are replayed. So every reported fault comes from the segments alone.

use disk::{Frame, SegmentPosition, SegmentReader, SegmentWriter};

use super::frame::FRAME_CHECKPOINT;
use super::index::{self, Loaded};
use super::layout::{Layout, remove};
use super::ledger::Ledger;
use super::name::{INDEX, Name, TEMPORARY};
use super::replay::{Replayed, prelude_in, replay};
use super::writer::Writer;
use crate::fault::Fault;
use crate::revlog::item::{Item, ItemKind, PRELUDE_BYTES, take_varint};
use crate::state::State;

/// An open log, and the state at its end.
pub(crate) struct Opened {
    pub(crate) writer: Writer,
    pub(crate) state: State,
    /// Bytes of the segments that were read.
    pub(crate) replayed_bytes: u64,
    /// Whether an index file was found and removed.
    pub(crate) is_index_discarded: bool,
    /// Bytes that were truncated from the last segment.
    pub(crate) torn_bytes: u64,
}

/// Opens the log, with the help of its index file if `reads_index` is set.
pub(crate) fn open(layout: Layout, reads_index: bool) -> Result<Opened, Fault> {
    let (mut names, mut obsolete) = list(&layout)?;
    let (base, unfinished) = find_end(&layout, &mut names)?;
    obsolete.extend(names.extract_if(.., |name| name.last < base));
    let Some(first) = names.first() else {
        let reason = format!("the last checkpoint names segment {base} as the first, which is missing");
        return Err(Fault::corrupt(&layout.dir, 0, reason));
    };
    if first.first != base {
        return Err(Fault::corrupt(&first.path(&layout.dir), 0, format!("segment {base} is missing before this one")));
    }
    let loaded = if reads_index { index::load(&layout, base) } else { None };
    let loaded = loaded.filter(|loaded| names.iter().any(|name| loaded.segments.contains_key(name)));
    let (replayed, is_index_discarded) = match loaded.and_then(|loaded| replay(&layout, &names, loaded).ok()) {
        Some(replayed) => (replayed, false),
        None => {
            let is_discarded = reads_index && discard_index(&layout)?;
            (replay(&layout, &names, Loaded::default())?, is_discarded)
        }
    };
    let Replayed { mut log, state, tail, dead, indexed, replayed_bytes } = replayed;
    unfinished.iter().rev().try_for_each(|name| remove(&layout, &name.file()))?;
    let path = log.active.path.clone();
    let torn_bytes = log.active.file.len().map_err(|error| Fault::disk(&path, error))?.saturating_sub(tail.offset);
    let segment = SegmentWriter::resume(&*layout.disk, &path, &tail).map_err(|error| Fault::disk(&path, error))?;
    log.active.file = segment.file();
    // After a process crash, the replacements of obsolete segments may exist only in the page cache. Their content is
    // durable by now. Make their names durable before removing the old files.
    if !obsolete.is_empty() {
        layout.disk.sync_dir(&layout.dir).map_err(|error| Fault::disk(&layout.dir, error))?;
    }
    for name in &obsolete {
        remove(&layout, &name.file())?;
    }
    let ledger = Ledger::new(dead, &log.sealed);
    let writer = Writer { ledger, indexed, ..Writer::new(layout, segment, names, base, log, &state) };
    Ok(Opened { writer, state, replayed_bytes, is_index_discarded, torn_bytes })
}

/// Removes the index file. Returns whether there was one.
fn discard_index(layout: &Layout) -> Result<bool, Fault> {
    let path = layout.path(INDEX);
    match layout.disk.remove(&path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Fault::disk(&path, error)),
    }
}

/// Returns the current segments in order, and the replaced ones. Removes temporary files.
fn list(layout: &Layout) -> Result<(Vec<Name>, Vec<Name>), Fault> {
    let Layout { disk, dir, .. } = layout;
    let mut names = Vec::new();
    for file in disk.list(dir).map_err(|error| Fault::disk(dir, error))? {
        if file.ends_with(TEMPORARY) {
            remove(layout, &file)?;
        } else if let Some(name) = Name::parse(&file) {
            names.push(name);
        }
    }
    let all = names.clone();
    let replaced = names.extract_if(.., |name| all.iter().any(|other| name.is_replaced_by(other))).collect();
    names.sort_unstable();
    Ok((names, replaced))
}

/// Finds the last segment that begins with a checkpoint, and takes those after it from `names`. Returns the first valid
/// segment, and those names.
fn find_end(layout: &Layout, names: &mut Vec<Name>) -> Result<(u64, Vec<Name>), Fault> {
    for (at, name) in names.iter().enumerate().rev() {
        let path = name.path(&layout.dir);
        let first = SegmentReader::open(&*layout.disk, &path, SegmentPosition::Last)?.next()?;
        if let Some(frame) = first.filter(|frame| frame.kind == FRAME_CHECKPOINT) {
            prelude_in(&path, &frame)?;
            return Ok((base_in(&path, &frame)?, names.split_off(at + 1)));
        }
        // Only a sealed segment is rewritten.
        if name.generation > 0 {
            return Err(Fault::corrupt(&path, 0, "there is no segment with a checkpoint after this one"));
        }
    }
    Err(Fault::corrupt(&layout.dir, 0, "there is no segment with a checkpoint"))
}

fn base_in(path: &str, frame: &Frame) -> Result<u64, Fault> {
    // The frame's checksum has been verified.
    Item::decode_unchecked(&frame.body[PRELUDE_BYTES..])
        .filter(|item| item.kind == ItemKind::Base)
        .and_then(|item| take_varint(&mut &item.body[..]))
        .ok_or_else(|| Fault::corrupt(path, frame.offset, "the checkpoint has no base segment"))
}

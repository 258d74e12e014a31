//! Reads one log as steps between the points that all members have in the same order.

use std::collections::BTreeSet;

use bytes::Bytes;
use disk::{SegmentPosition, SegmentScanner};

use super::catalog::{Copies, LogCopy};
use super::chunk::{Piece, UNKNOWN_BYTES};
use crate::fault::Fault;
use crate::ids::{Index, MemberId};
use crate::records::{Record, row_of};
use crate::revision::{FIRST_REVISION, NEVER_COMPACTED, Revision};
use crate::revlog::item::{Item, ItemKind, Prelude, kv_start_of};
use crate::revlog::log;
use crate::revlog::roster_item::take_roster;
use crate::storage::{FRAME_CHANGES, FRAME_CHECKPOINT};

/// A place in the history: a key change, or the end of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    /// The end of a batch has the highest sub revision.
    pub(super) change: Revision,
    applied: Option<Index>,
}

impl Point {
    /// The empty store.
    pub const START: Point = Point::after(FIRST_REVISION, Index(0));

    const fn after(main: i64, applied: Index) -> Point {
        Point { change: Revision { main, sub: u32::MAX }, applied: Some(applied) }
    }

    /// The main revision.
    pub fn revision(&self) -> i64 {
        self.change.main
    }

    /// The last entry of the batch. `None` for a key change.
    pub fn applied(&self) -> Option<Index> {
        self.applied
    }

    /// The lowest revision that a later change can have.
    pub(super) fn next_change(&self) -> Revision {
        let Revision { main, sub } = self.change;
        sub.checked_add(1).map_or(Revision { main: main.saturating_add(1), sub: 0 }, |sub| Revision { main, sub })
    }
}

/// What a log has at a point.
pub(super) enum Content {
    /// A key change, and the least size of its item in any log that was written by applying it.
    Change {
        row: Record,
        bytes: u64,
    },
    End(Prelude),
}

/// The next point of a log, and what lies between the previous one and it.
pub(super) struct Step {
    pub(super) from: Point,
    pub(super) to: Point,
    pub(super) content: Content,
    pub(super) between: Between,
    /// The floor of the segment that has `to`.
    pub(super) floor: i64,
}

#[derive(Default)]
pub(super) struct Between {
    /// The items other than key changes.
    pub(super) edits: Vec<Bytes>,
    /// Whether `edits` ends with a whole checkpoint and all items after it.
    pub(super) has_checkpoint: bool,
    /// The size of the damage, if there is any.
    pub(super) lost_bytes: Option<u64>,
    /// Whether a sweep or a snapshot has omitted items.
    pub(super) is_rewritten: bool,
    /// The highest ceiling of the segments.
    pub(super) ceiling: i64,
    /// No deletion above this revision was dropped.
    pub(super) droppable: i64,
}

impl Between {
    fn lose(&mut self, bytes: u64) {
        self.lost_bytes = Some(self.lost_bytes.unwrap_or(0).saturating_add(bytes));
        self.has_checkpoint = false;
    }
}

pub(super) struct Cursor<'a> {
    copies: &'a Copies,
    pub(super) log: &'a LogCopy,
    /// The position of the current segment.
    segment: usize,
    scanner: Option<SegmentScanner>,
    /// The rest of the current chunk, and the end of the batch that it completes.
    pieces: std::vec::IntoIter<Piece>,
    end: Option<Prelude>,
    is_damaged_checkpoint: bool,
    last: Point,
    /// The lowest ceiling so far. A sweep drops no deletion above it.
    droppable: i64,
    /// The current and former members that the log has named so far.
    pub(super) members: BTreeSet<MemberId>,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(copies: &'a Copies, log: &'a LogCopy) -> Self {
        Cursor {
            copies,
            log,
            segment: 0,
            scanner: None,
            pieces: Vec::new().into_iter(),
            end: None,
            is_damaged_checkpoint: false,
            last: Point::START,
            droppable: i64::MAX,
            members: BTreeSet::new(),
        }
    }

    pub(super) fn step(&mut self) -> Result<Option<Step>, Fault> {
        let mut between = Between { ceiling: NEVER_COMPACTED, droppable: NEVER_COMPACTED, ..Between::default() };
        while let Some(segment) = self.log.segments.get(self.segment) {
            let ceiling = segment.ceiling.unwrap_or(self.copies.compacted);
            self.droppable = self.droppable.min(ceiling);
            between.ceiling = between.ceiling.max(ceiling);
            between.droppable = between.droppable.max(self.droppable);
            between.is_rewritten |= !segment.is_original;
            between.has_checkpoint &= segment.is_original;
            let found = if let Some(piece) = self.pieces.next() {
                self.piece(piece, &mut between)
            } else if let Some(prelude) = self.end.take() {
                Some((Point::after(prelude.revision, prelude.applied), Content::End(prelude)))
            } else {
                self.read(&mut between)?;
                None
            };
            match found {
                // A checkpoint repeats the end of the previous batch.
                Some((to, content)) if to > self.last || (to == self.last && to.applied.is_some()) => {
                    let from = std::mem::replace(&mut self.last, to);
                    return Ok(Some(Step { from, to, content, between, floor: segment.floor }));
                }
                // The row that raises the revision of an empty store can lie before the start.
                Some(_) if self.last > Point::START => {
                    between.edits.clear();
                    between.lose(UNKNOWN_BYTES);
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Opens the current segment, reads its next chunk, or leaves it.
    fn read(&mut self, between: &mut Between) -> Result<(), Fault> {
        let segment = &self.log.segments[self.segment];
        let Some(scanner) = &mut self.scanner else {
            if !segment.is_linked {
                between.lose(UNKNOWN_BYTES);
            }
            // Items after a torn write are committed data too.
            self.scanner = Some(SegmentScanner::open(&*self.log.disk, &segment.file.path, SegmentPosition::Sealed)?);
            return Ok(());
        };
        let Some(scanned) = scanner.next()? else {
            (self.segment, self.scanner) = (self.segment + 1, None);
            return Ok(());
        };
        let chunk = segment.file.chunk(scanned, &self.copies.twins)?;
        self.is_damaged_checkpoint =
            chunk.kind == Some(FRAME_CHECKPOINT) && chunk.pieces.iter().any(|piece| matches!(piece, Piece::Lost(_)));
        self.end = if matches!(chunk.kind, Some(FRAME_CHANGES | FRAME_CHECKPOINT)) { chunk.prelude } else { None };
        self.pieces = chunk.pieces.into_iter();
        Ok(())
    }

    fn piece(&mut self, piece: Piece, between: &mut Between) -> Option<(Point, Content)> {
        let bytes = match piece {
            Piece::Item(bytes) => bytes,
            // A checkpoint only repeats earlier items.
            Piece::Lost(_) if self.is_damaged_checkpoint => return None,
            Piece::Lost(bytes) => {
                between.lose(bytes);
                return None;
            }
        };
        let item = Item::decode_unchecked(&bytes).expect("the item was verified");
        if let Some(change) = item.change() {
            // Members forget a deleted key at different times, so a creation may lack the previous revision.
            let previous = if change.kv_fields.version != 1 { change.previous } else { None };
            let size = (kv_start_of(change.revision, previous) + change.kv.len()) as u64;
            let point = Point { change: change.revision, applied: None };
            return Some((point, Content::Change { row: row_of(log::Record::new(bytes)), bytes: size }));
        }
        if item.kind == ItemKind::Roster
            && let Ok((roster, _)) = take_roster(item.body)
        {
            self.members.extend(roster.members().map(|member| member.id).chain(roster.removed()));
        }
        match item.kind {
            ItemKind::Put | ItemKind::Delete => between.lose(UNKNOWN_BYTES),
            ItemKind::Base if self.is_damaged_checkpoint => {}
            kind => {
                between.has_checkpoint |= kind == ItemKind::Base;
                between.edits.push(bytes);
            }
        }
        None
    }
}

//! Reads the intact records of a damaged write-ahead log, and reports the gaps between them. Changes nothing.

use super::frame::{self, Record};
use super::recover::sequences;
use super::segment::path_of;
use crate::Fault;
use crate::ids::{Index, Term};
use disk::{Disk, DiskFile, LogKind, Lost, SegmentPosition, SegmentScanner};

/// The records that are durable before a segment gets its name.
const PREAMBLE_RECORDS: usize = 3;

/// The next part of a log.
#[derive(Clone, Debug)]
pub enum Scanned {
    /// A verified record.
    Record(Record),
    /// Damaged or missing bytes.
    Gap {
        /// The segment.
        path: String,
        /// Where the damage begins.
        offset: u64,
        /// What was written there.
        hides: Hidden,
    },
}

/// The records of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hidden {
    /// None, or an identity.
    Nothing,
    /// Exactly one entry.
    Entry,
    /// Exactly one hard state.
    HardState,
    /// Any records, including votes and truncations.
    Unknown,
}

/// Visits the records and gaps of the log in `dir`, in the order of writing. A torn tail is not a gap.
///
/// # Errors
/// If a disk operation fails. [`Fault::is_damage`] means that a file belongs to another log, program or version.
pub fn scan(disk: &dyn Disk, dir: &str, mut visit: impl FnMut(Scanned)) -> Result<(), Fault> {
    let sequences = sequences(disk, dir)?;
    let gap = |sequence, offset, hides| Scanned::Gap { path: path_of(dir, sequence), offset, hides };
    // The number, the end and the last chain value of the previous segment.
    let mut previous: Option<(u64, u64, u32)> = None;
    let mut identity = None;
    for &sequence in &sequences {
        let (path, is_last) = (path_of(dir, sequence), sequences.last() == Some(&sequence));
        let foreign = || Fault::corrupt(&path, format!("{path} does not belong to this log"));
        let position = if is_last { SegmentPosition::Last } else { SegmentPosition::Sealed };
        let mut scanner = SegmentScanner::open(disk, &path, position)?;
        let header = scanner.header();
        if header.is_some_and(|header| (header.kind, header.sequence) != (LogKind::WAL, sequence)) {
            return Err(foreign());
        }
        match previous {
            Some((before, ..)) if sequence - before != 1 => {
                if before == sequence || is_last && scanner.salt().is_none() {
                    return Err(foreign());
                }
                visit(gap(before + 1, 0, Hidden::Unknown));
            }
            Some((before, end, chain)) if header.is_some_and(|header| header.chain_seed != chain) => {
                visit(gap(before, end, Hidden::Unknown));
            }
            _ => {}
        }
        let (mut end, mut parts) = (0, 0);
        while let Some(scanned) = scanner.next()? {
            parts += 1;
            visit(match scanned {
                disk::Scanned::Frame(frame) => {
                    end = frame.offset + frame.body.len() as u64;
                    let record = frame::read(&path, frame.kind, frame.body)?;
                    if matches!(record, Record::Identity(found) if *identity.get_or_insert(found) != found) {
                        return Err(foreign());
                    }
                    Scanned::Record(record)
                }
                disk::Scanned::Gap(found) => gap(sequence, found.start, hidden(found.lost)),
            });
        }
        if parts < PREAMBLE_RECORDS {
            visit(gap(sequence, end, Hidden::Unknown));
        }
        previous = Some((sequence, end, scanner.chain()));
    }
    Ok(())
}

/// The last entry of the log, unless a torn tail or a cut can hide later ones. The open segment is preallocated, so a
/// file that ends with a record was cut or has lost its successor.
pub(crate) fn intact_end(disk: &dyn Disk, dir: &str) -> Result<Option<(Index, Term)>, Fault> {
    let End { last, is_flush } = scan_end(disk, dir)?;
    Ok(last.filter(|_| !is_flush))
}

/// How the last segment of a log ends.
pub(crate) struct End {
    /// The last entry, unless a gap can hide later ones.
    pub last: Option<(Index, Term)>,
    /// Whether the file ends with its last record.
    pub is_flush: bool,
}

pub(crate) fn scan_end(disk: &dyn Disk, dir: &str) -> Result<End, Fault> {
    let Some(path) = sequences(disk, dir)?.pop().map(|sequence| path_of(dir, sequence)) else {
        return Ok(End { last: None, is_flush: false });
    };
    let mut scanner = SegmentScanner::open(disk, &path, SegmentPosition::Sealed)?;
    let (mut last, mut end) = (None, 0);
    while let Some(scanned) = scanner.next()? {
        match scanned {
            disk::Scanned::Frame(frame) => {
                end = frame.offset + frame.body.len() as u64;
                if let Record::Position { index, term } | Record::Entry(raft::Entry { index, term, .. }) =
                    frame::read(&path, frame.kind, frame.body)?
                {
                    last = Some((index, term));
                }
            }
            disk::Scanned::Gap(gap) if gap.lost == Lost::Nothing => {}
            disk::Scanned::Gap(gap) => {
                end = gap.end;
                if !matches!(hidden(gap.lost), Hidden::Nothing | Hidden::HardState) {
                    last = None;
                }
            }
        }
    }
    let len = scanner.file().len().map_err(|source| Fault::Log { path, source })?;
    Ok(End { last, is_flush: len < end + disk::segment::FRAME_HEADER_BYTES })
}

fn hidden(lost: Lost) -> Hidden {
    match lost {
        Lost::Nothing | Lost::Body(frame::IDENTITY) => Hidden::Nothing,
        Lost::Body(frame::ENTRY) => Hidden::Entry,
        Lost::Body(frame::HARD_STATE) => Hidden::HardState,
        Lost::Body(_) | Lost::Unknown => Hidden::Unknown,
    }
}

//! Lists the segments of each log, whether they follow each other, and which compactions have removed records from them.

use std::sync::Arc;

use disk::segment::FRAME_HEADER_BYTES;
use disk::{Disk, LogKind, Lost, Scanned, SegmentHeader, SegmentPosition, SegmentScanner};

use super::chunk::{File, Piece, Twin};
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::revision::NEVER_COMPACTED;
use crate::revlog::item::{Item, ItemKind, Prelude, take_varint};
use crate::storage::{FRAME_CHECKPOINT, FRAME_PART, Name};

/// The revision logs to merge.
pub struct Copies {
    pub(super) logs: Vec<LogCopy>,
    pub(super) twins: Vec<Twin>,
    /// The highest compacted revision that is known.
    pub(super) compacted: i64,
}

/// One log. A directory has two while a snapshot is being installed.
pub(super) struct LogCopy {
    /// Its name in messages.
    pub(super) name: String,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) segments: Vec<Segment>,
    is_merged: bool,
}

pub(super) struct Segment {
    pub(super) file: Arc<File>,
    /// Whether it begins the log, or directly follows the last frame of the previous segment.
    pub(super) is_linked: bool,
    /// Whether it was written by applying entries. Only then does it have every item.
    pub(super) is_original: bool,
    /// Its puts have survived a compaction to this revision.
    pub(super) floor: i64,
    /// It lacks only records that a compaction to this revision drops. `None` if that revision is lost.
    pub(super) ceiling: Option<i64>,
    /// False also if all frame headers are lost.
    is_from_snapshot: bool,
    name: Name,
    /// The seed of its successor.
    chain: Option<u32>,
    /// Whether it has the last item of a sweep.
    has_end: bool,
    /// Its first intact prelude.
    prelude: Option<FirstPrelude>,
    /// The entry of its last intact prelude.
    applied: Index,
    /// Whether the header or the frames confirm the salt.
    has_salt: bool,
}

#[derive(Clone, Copy)]
struct FirstPrelude {
    prelude: Prelude,
    /// Whether it belongs to the checkpoint.
    is_checkpoint: bool,
}

impl Default for Copies {
    fn default() -> Self {
        Copies { logs: Vec::new(), twins: Vec::new(), compacted: NEVER_COMPACTED }
    }
}

impl Copies {
    /// Reads the revision log in `dir`, if there is one. `name` identifies it in messages. Returns the last entry
    /// that it is known to have applied.
    ///
    /// # Errors
    /// If a file cannot be read, or has a newer format.
    pub fn add(&mut self, name: &str, disk: &dyn Disk, dir: &str) -> Result<Index, Fault> {
        let files = match disk.list(dir) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Index(0)),
            files => files.map_err(|error| Fault::disk(dir, error))?,
        };
        let names: Vec<Name> = files.iter().filter_map(|file| Name::parse(file)).collect();
        let mut logs: Vec<Vec<Segment>> = Vec::new();
        for name in names.iter().filter(|name| !names.iter().any(|other| name.is_replaced_by(other))) {
            let seed = logs.last().and_then(|log| log.last()?.chain).unwrap_or(0);
            let Some(segment) = self.read(disk, dir, *name, seed)? else { continue };
            let is_first = segment.has_seed(0);
            match logs.last_mut().filter(|_| !is_first) {
                Some(log) => log.push(Segment { is_linked: segment.follows(&log[log.len() - 1]), ..segment }),
                None => logs.push(vec![Segment { is_linked: is_first, ..segment }]),
            }
        }
        let applied = logs.iter().flatten().map(|segment| segment.applied).max().unwrap_or(Index(0));
        for mut segments in logs {
            bound_snapshot(&mut segments);
            self.logs.push(LogCopy { name: name.to_owned(), disk: disk.shared(), segments, is_merged: false });
        }
        Ok(applied)
    }

    /// Adds a store that was filled up to `revision` without a loss, in place of an earlier one.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn set_merged(&mut self, disk: &dyn Disk, dir: &str, revision: i64) -> Result<(), Fault> {
        let mut merged = Copies::default();
        merged.add("the replayed write-ahead log", disk, dir)?;
        self.logs.retain(|log| !log.is_merged);
        for mut log in merged.logs {
            // Its records come from logs with different compactions.
            for segment in log.segments.iter_mut().filter(|segment| !segment.is_original) {
                (segment.floor, segment.ceiling) = (NEVER_COMPACTED, Some(revision.min(self.compacted)));
            }
            self.logs.push(LogCopy { is_merged: true, ..log });
        }
        Ok(())
    }

    /// Records a compaction from a write-ahead log. Returns whether earlier results are invalid, because it may have
    /// removed records from a segment.
    pub fn note_compaction(&mut self, revision: i64) -> bool {
        let mut segments = self.logs.iter().flat_map(|log| &log.segments);
        let matters = revision > self.compacted && segments.any(|segment| segment.ceiling.is_none());
        if matters {
            self.compacted = revision;
            self.logs.retain(|log| !log.is_merged);
        }
        matters
    }

    /// Scans a segment. `seed` is tried if its own is lost. `None` for a file of another kind or number.
    fn read(&mut self, disk: &dyn Disk, dir: &str, name: Name, seed: u32) -> Result<Option<Segment>, Fault> {
        let path = name.path(dir);
        let mut scanner = SegmentScanner::open(disk, &path, SegmentPosition::Sealed)?;
        let is_foreign = |header: SegmentHeader| (header.kind, header.sequence) != (LogKind::REVISIONS, name.last);
        if scanner.header().is_some_and(is_foreign) {
            return Ok(None);
        }
        let (salt, has_salt) = (scanner.salt().unwrap_or(salt_of(name, seed)), scanner.salt().is_some());
        let file = Arc::new(File { file: scanner.file(), path, salt });
        let (mut is_original, mut has_end, mut origin, mut prelude) = (false, false, None, None);
        let (mut is_from_snapshot, mut applied) = (false, Index(0));
        while let Some(scanned) = scanner.next()? {
            let twin = match &scanned {
                Scanned::Frame(frame) if [FRAME_PART, FRAME_CHECKPOINT].contains(&frame.kind) => {
                    let body = frame.offset..frame.offset + frame.body.len() as u64;
                    Some(Twin { file: file.clone(), body, is_damaged: false })
                }
                Scanned::Gap(gap) if matches!(gap.lost, Lost::Body(_)) => {
                    Some(Twin { file: file.clone(), body: gap.start + FRAME_HEADER_BYTES..gap.end, is_damaged: true })
                }
                _ => None,
            };
            self.twins.extend(twin);
            let chunk = file.chunk(scanned, &[])?;
            is_original |= chunk.kind.is_some_and(|kind| kind != FRAME_PART);
            is_from_snapshot |= chunk.kind == Some(FRAME_PART) && name.generation == 0;
            if let Some(found) = chunk.prelude
                && is_original
            {
                applied = found.applied;
                prelude.get_or_insert(FirstPrelude {
                    prelude: found,
                    is_checkpoint: chunk.kind == Some(FRAME_CHECKPOINT),
                });
                self.compacted = self.compacted.max(found.compacted);
            }
            for piece in [chunk.pieces.first(), chunk.pieces.last()] {
                let Some(Piece::Item(bytes)) = piece else { continue };
                let Some(Item { kind, mut body, .. }) = Item::decode_unchecked(bytes) else { continue };
                has_end |= kind == ItemKind::Dropped;
                if kind == ItemKind::Origin {
                    origin = take_varint(&mut body).zip(take_varint(&mut body));
                }
            }
        }
        let chain = if name.generation == 0 { Some(scanner.chain()) } else { origin.map(|(chain, _)| chain as u32) };
        let ceiling = if is_original { Some(NEVER_COMPACTED) } else { origin.map(|(_, cleaned)| cleaned as i64) };
        let floor = ceiling.unwrap_or(NEVER_COMPACTED);
        self.compacted = self.compacted.max(floor);
        Ok(Some(Segment {
            file,
            is_linked: false,
            is_original,
            floor,
            ceiling,
            is_from_snapshot,
            name,
            chain,
            has_end,
            prelude,
            applied,
            has_salt,
        }))
    }
}

impl Segment {
    /// The salt covers the seed, and is known even if the header is lost.
    fn has_seed(&self, chain_seed: u32) -> bool {
        self.has_salt && salt_of(self.name, chain_seed) == self.file.salt
    }

    fn follows(&self, previous: &Segment) -> bool {
        previous.name.last.checked_add(1) == Some(self.name.first)
            && (previous.name.generation == 0 || previous.has_end)
            && previous.chain.is_none_or(|chain| self.has_seed(chain))
    }
}

fn salt_of(name: Name, chain_seed: u32) -> u32 {
    SegmentHeader { kind: LogKind::REVISIONS, sequence: name.last, chain_seed }.salt()
}

/// Takes the compacted revision of the parts of a snapshot from the next prelude.
fn bound_snapshot(segments: &mut [Segment]) {
    let (mut floor, mut ceiling) = (NEVER_COMPACTED, None);
    for segment in segments.iter_mut().rev() {
        if !segment.is_from_snapshot {
            floor = NEVER_COMPACTED;
        }
        if !segment.is_original && segment.name.generation == 0 {
            (segment.floor, segment.ceiling) = (floor, ceiling);
        }
        if let Some(FirstPrelude { prelude: Prelude { term, revision, compacted, .. }, is_checkpoint }) =
            segment.prelude
        {
            // A restore that raises the revision keeps the rows that it marks as compacted.
            let may_be_raised = term == Term(1) && revision == compacted;
            floor = if is_checkpoint && !may_be_raised { compacted } else { NEVER_COMPACTED };
            ceiling = Some(compacted);
        }
        if !segment.is_linked {
            floor = NEVER_COMPACTED;
        }
    }
}

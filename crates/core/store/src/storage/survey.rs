//! Finds the longest prefix of a damaged revision log that is a valid log by itself. Changes nothing, and holds no keys.
//!
//! A prefix ends after a batch, in a segment that begins with a checkpoint. All segments from that checkpoint's base on
//! must be intact. It must also include every compaction for which a sweep has already dropped records.

use std::sync::Arc;

use disk::{Disk, Frame, LogKind, Scanned, SegmentError, SegmentPosition, SegmentScanner};

use super::frame::{FRAME_CHANGES, FRAME_CHECKPOINT, FRAME_PART, FRAME_UNFINISHED};
use super::name::{INDEX, Name};
use super::replay::prelude_in;
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::lineage::Lineage;
use crate::revlog::item::{Item, ItemKind, PRELUDE_BYTES, take_varint};
use crate::revlog::roster_item::take_roster;
use crate::roster::Roster;

/// The state of the files of a revision log.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The longest valid prefix, if any.
    pub prefix: Option<Prefix>,
    /// Why the prefix is not the whole log. A torn tail is not damage.
    pub damage: Option<String>,
    /// The highest applied index in any intact frame, and its term.
    pub applied: (Index, Term),
    /// The lineage at that index, as far as the intact frames show it.
    pub lineage: Lineage,
    /// The lineage that was written with the last intact roster.
    pub marked: Lineage,
    /// The last roster in any intact frame.
    pub roster: Arc<Roster>,
    /// The last index at which the roster is known exactly, and that roster.
    pub witness: Option<(Index, Arc<Roster>)>,
}

/// A prefix of a revision log. It opens as a store once the rest is removed.
#[derive(Clone, Debug)]
pub struct Prefix {
    /// The last entry that it has applied, and its term.
    pub applied: (Index, Term),
    /// The lineage after that entry.
    pub lineage: Lineage,
    /// The roster after that entry.
    pub roster: Arc<Roster>,
    /// How many bytes of its last segment belong to it.
    pub len: u64,
    last: Name,
}

impl Prefix {
    /// The path of its last segment.
    pub fn path(&self, dir: &str) -> String {
        self.last.path(dir)
    }
}

impl Survey {
    /// Reads and verifies all segments in `dir`, which may be missing.
    ///
    /// # Errors
    /// If a disk operation fails. [`Fault::Corrupt`] means that a file belongs to another log, program or version.
    pub fn of(disk: &dyn Disk, dir: &str) -> Result<Survey, Fault> {
        let files = match disk.list(dir) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            listed => listed.map_err(|error| Fault::disk(dir, error))?,
        };
        let all: Vec<Name> = files.iter().filter_map(|file| Name::parse(file)).collect();
        let names: Vec<&Name> = all.iter().filter(|name| !all.iter().any(|other| name.is_replaced_by(other))).collect();
        let mut walk = Walk::default();
        for name in &names {
            let position = if names.last() == Some(name) { SegmentPosition::Last } else { SegmentPosition::Sealed };
            walk.segment(disk, dir, **name, position)?;
        }
        if walk.survey.prefix.as_ref().is_none_or(|prefix| names.last() != Some(&&prefix.last)) {
            walk.survey.damage.get_or_insert_with(|| format!("a part of {dir} is missing"));
        }
        Ok(walk.survey)
    }

    /// Whether `file` belongs to a revision log, and must be removed to leave only `prefix`.
    pub fn is_after(prefix: Option<&Prefix>, file: &str) -> bool {
        file == INDEX || Name::parse(file).is_some_and(|name| prefix.is_none_or(|prefix| name.last > prefix.last.last))
    }
}

/// A survey in progress.
#[derive(Default)]
struct Walk {
    survey: Survey,
    /// Whether all frames since the last intact roster are intact.
    is_roster_current: bool,
    /// The segments from this one on are intact and consecutive.
    intact_from: u64,
    /// The highest compacted revision for which a sweep has dropped records.
    cleaned: Option<i64>,
    /// The number and the chain seed that the next segment must have. The seed is unknown after damage.
    next: (u64, Option<u32>),
    /// The prefix before the previous segment.
    earlier: Option<Prefix>,
    /// The base in the checkpoint of the current segment.
    base: Option<u64>,
    /// The final chain value of the segments that the current one has replaced.
    origin: Option<u32>,
}

impl Walk {
    fn segment(&mut self, disk: &dyn Disk, dir: &str, name: Name, position: SegmentPosition) -> Result<(), Fault> {
        let (path, next) = (name.path(dir), name.last.saturating_add(1));
        let mut scanner = match SegmentScanner::open(disk, &path, position) {
            Err(SegmentError::Io { source, .. }) if disk::is_unreadable(&source) => {
                (self.intact_from, self.next) = (next, (next, None));
                self.survey.damage.get_or_insert_with(|| format!("{path} cannot be read"));
                return Ok(());
            }
            opened => opened?,
        };
        let header = scanner.header();
        if header.is_some_and(|header| (header.kind, header.sequence) != (LogKind::REVISIONS, name.last)) {
            return Err(Fault::corrupt(&path, 0, "the segment does not belong to this log"));
        }
        if name.first != self.next.0 {
            self.intact_from = name.first;
        } else if let Some((header, seed)) = header.zip(self.next.1)
            && header.chain_seed != seed
        {
            self.intact_from = name.first;
            // The first part of a snapshot has the seed 0. Otherwise the previous segment is cut or from another log.
            if header.chain_seed != 0 {
                self.survey.prefix = self.earlier.take();
                self.survey.damage.get_or_insert_with(|| format!("{path} does not continue the segment before it"));
            }
        }
        (self.earlier, self.base, self.origin) = (self.survey.prefix.clone(), None, None);
        self.is_roster_current = false;
        while let Some(scanned) = scanner.next()? {
            match scanned {
                Scanned::Frame(frame) => self.frame(&path, name, &frame)?,
                Scanned::Gap(gap) => {
                    (self.intact_from, self.is_roster_current) = (next, false);
                    self.survey.damage.get_or_insert_with(|| format!("{path} is corrupt at offset {}", gap.start));
                }
            }
        }
        self.next = (next, (self.intact_from < next).then(|| self.origin.unwrap_or(scanner.chain())));
        Ok(())
    }

    fn frame(&mut self, path: &str, name: Name, frame: &Frame) -> Result<(), Fault> {
        let unknown = || Fault::corrupt(path, frame.offset, "this version cannot read the frame");
        let prelude = prelude_in(path, frame)?;
        let mut rest = &frame.body[PRELUDE_BYTES..];
        while !rest.is_empty() {
            let item = Item::decode_unchecked(rest).ok_or_else(unknown)?;
            let mut body = item.body;
            match item.kind {
                ItemKind::Base => self.base = take_varint(&mut body),
                ItemKind::Roster => {
                    let (roster, lineage) = take_roster(body).map_err(|_| unknown())?;
                    (self.survey.roster, self.survey.marked) = (Arc::new(roster), lineage);
                    self.is_roster_current = true;
                }
                ItemKind::Origin => {
                    self.origin = take_varint(&mut body).map(|chain| chain as u32);
                    self.cleaned = self.cleaned.max(take_varint(&mut body).map(|cleaned| cleaned as i64));
                }
                _ => {}
            }
            rest = &rest[item.size..];
        }
        let applied = (prelude.applied, prelude.term);
        let lineage = self.survey.marked.at(prelude.applied, prelude.term, prelude.revision);
        if applied >= self.survey.applied {
            (self.survey.applied, self.survey.lineage) = (applied, lineage.clone());
        }
        match frame.kind {
            FRAME_PART | FRAME_UNFINISHED => {}
            FRAME_CHANGES | FRAME_CHECKPOINT => {
                if self.is_roster_current {
                    self.survey.witness = Some((prelude.applied, self.survey.roster.clone()));
                }
                if self.base >= Some(self.intact_from) && self.cleaned <= Some(prelude.compacted) {
                    let (roster, len) = (self.survey.roster.clone(), frame.offset + frame.body.len() as u64);
                    self.survey.prefix = Some(Prefix { applied, lineage, roster, len, last: name });
                    // Any earlier damage is in segments that a snapshot has replaced.
                    self.survey.damage = None;
                }
            }
            _ => return Err(unknown()),
        }
        Ok(())
    }
}

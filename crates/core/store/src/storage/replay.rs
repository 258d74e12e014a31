//! Opens a log: reads and verifies all segments once, and rebuilds the state.
//!
//! The log ends with the last segment that starts with a checkpoint. A later segment was still being created when the
//! process exited. It holds no acknowledged data and is removed. The segments are then replayed in order: older ones
//! only for their keys, the last one for all state. A torn tail is truncated, along with the frames of an incomplete
//! batch. A gap anywhere else is a fault that reports file and offset.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use disk::{Disk, Ending, Frame, LogKind, SegmentHeader, SegmentPosition, SegmentReader, SegmentWriter, Tail};

use super::checkpoint::{replay_item, take_chain};
use super::frame::{FRAME_CHANGES, FRAME_CHECKPOINT, FRAME_PART, FRAME_UNFINISHED};
use super::layout::{Layout, remove};
use super::ledger::Ledger;
use super::name::{Name, TEMPORARY};
use super::writer::Writer;
use crate::chain::{self, Chain};
use crate::fault::Fault;
use crate::ids::LeaseId;
use crate::keys::Head;
use crate::revision::Revision;
use crate::revlog::append_list::AppendList;
use crate::revlog::item::{Change, Item, ItemKind, PRELUDE_BYTES, Prelude, take_varint};
use crate::revlog::log::{Log, is_leased, location_of};
use crate::revlog::resident::Resident;
use crate::revlog::segment::Segment;
use crate::state::State;

/// Opens the log and builds the state at its end.
pub(crate) fn open<D: Disk>(layout: Layout<D>) -> Result<(Writer<D>, State), Fault> {
    let (mut names, mut obsolete) = list(&layout)?;
    let ending = find_end(&layout, &mut names)?;
    obsolete.extend(names.extract_if(.., |name| name.last < ending.base));
    let Some(active) = names.pop() else {
        let reason = format!("the last checkpoint names segment {} as the first, which is missing", ending.base);
        return Err(Fault::corrupt(&layout.dir, 0, reason));
    };
    let mut replay = Replay {
        state: State::new(),
        dead: BTreeMap::new(),
        leased: BTreeMap::new(),
        compacted: ending.prelude.compacted,
        last_change: Revision::default(),
        at_end: false,
        sum: 0,
        chain: None,
        complete: ending.base == 1,
    };
    let mut sealed = Vec::with_capacity(names.len());
    let mut expected = None;
    if names.first().unwrap_or(&active).first != ending.base {
        let path = names.first().unwrap_or(&active).path(&layout.dir);
        return Err(Fault::corrupt(&path, 0, format!("segment {} is missing before this one", ending.base)));
    }
    for (id, name) in names.iter().enumerate() {
        let (segment, chain, _) =
            replay.segment(&layout, *name, id as u32, SegmentPosition::Sealed, expected, u64::MAX)?;
        sealed.push(Arc::new(segment));
        expected = Some((name.last + 1, chain));
    }
    replay.at_end = true;
    let id = names.len() as u32;
    let (mut segment, _, tail) = replay.segment(&layout, active, id, SegmentPosition::Last, expected, ending.at)?;
    let writer =
        SegmentWriter::resume(&layout.disk, &segment.path, &tail).map_err(|error| Fault::disk(&segment.path, error))?;
    segment.file = writer.file();
    // After a process crash, the replacements of obsolete segments may exist only in the page cache. Their content is
    // durable by now. Make their names durable before removing the old files.
    if !obsolete.is_empty() {
        layout.disk.sync_dir(&layout.dir).map_err(|error| Fault::disk(&layout.dir, error))?;
    }
    for name in &obsolete {
        remove(&layout, &name.file())?;
    }
    let (state, dead) = replay.finish()?;
    let writer = Writer {
        layout,
        segment: writer,
        names,
        active,
        base: ending.base,
        ledger: Ledger::new(dead, &sealed),
        log: Log { sealed: Arc::new(sealed), active: segment, resident: Resident::new() },
        next_id: id + 1,
        arena: BytesMut::new(),
        auth_bytes: 0,
        on_full: super::writer::FullDiskPolicy::default(),
        background: super::background::Background::default(),
        written: state.applied,
        durable: state.applied,
    };
    Ok((writer, state))
}

/// Returns the current segments in order, and the replaced ones. Removes temporary files.
fn list<D: Disk>(layout: &Layout<D>) -> Result<(Vec<Name>, Vec<Name>), Fault> {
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

/// Information about the whole log, read from its last segment.
struct End {
    /// The store's position at the end of the log.
    prelude: Prelude,
    /// The first valid segment.
    base: u64,
    /// The end offset of the last complete batch in the last segment.
    at: u64,
}

/// Reads the last segment that begins with a checkpoint; removes those after it.
fn find_end<D: Disk>(layout: &Layout<D>, names: &mut Vec<Name>) -> Result<End, Fault> {
    while let Some(name) = names.last().copied() {
        let path = name.path(&layout.dir);
        let mut reader = SegmentReader::open(&layout.disk, &path, SegmentPosition::Last)?;
        let first = reader.next()?;
        if let Some(frame) = first.filter(|frame| frame.kind == FRAME_CHECKPOINT) {
            let mut prelude = prelude_in(&path, &frame)?;
            let base = base_in(&path, &frame)?;
            let mut at = reader.tail().offset;
            while let Some(frame) = reader.next()? {
                let frame_prelude = prelude_in(&path, &frame)?;
                if frame.kind != FRAME_UNFINISHED {
                    (prelude, at) = (frame_prelude, reader.tail().offset);
                }
            }
            return Ok(End { prelude, base, at });
        }
        remove(layout, &name.file())?;
        names.pop();
    }
    Err(Fault::corrupt(&layout.dir, 0, "there is no segment with a checkpoint"))
}

fn prelude_in(path: &str, frame: &Frame) -> Result<Prelude, Fault> {
    match Prelude::decode(&frame.body) {
        Some((prelude, size)) if size == frame.body.len() => Ok(prelude),
        _ => Err(Fault::corrupt(path, frame.offset, "invalid frame prelude")),
    }
}

fn base_in(path: &str, frame: &Frame) -> Result<u64, Fault> {
    // The frame's checksum has been verified.
    Item::decode_unchecked(&frame.body[PRELUDE_BYTES..])
        .filter(|item| item.kind == ItemKind::Base)
        .and_then(|item| take_varint(&mut &item.body[..]))
        .ok_or_else(|| Fault::corrupt(path, frame.offset, "the checkpoint has no base segment"))
}

/// The state being rebuilt.
struct Replay {
    state: State,
    dead: BTreeMap<u32, u64>,
    /// The lease of every key that has one.
    leased: BTreeMap<Vec<u8>, LeaseId>,
    /// The compacted revision at the end of the log.
    compacted: i64,
    last_change: Revision,
    /// Whether this is the last segment, in which items other than key changes are replayed too.
    at_end: bool,
    /// The hash chain contribution of all segments.
    sum: u64,
    /// The base and offset of the hash chain, from the last segment.
    chain: Option<(u64, u64)>,
    /// Whether the sum covers every change ever made.
    complete: bool,
}

impl Replay {
    /// Replays one segment. Returns it, the checksum that its successor starts from, and its tail. `expected` is the
    /// sequence number and checksum that it must start with. Frames after `end` belong to an incomplete batch and are
    /// ignored.
    fn segment<D: Disk>(
        &mut self,
        layout: &Layout<D>,
        name: Name,
        id: u32,
        segment_position: SegmentPosition,
        expected: Option<(u64, u32)>,
        end: u64,
    ) -> Result<(Segment<D::File>, u32, Tail), Fault> {
        let path = name.path(&layout.dir);
        let mut reader = SegmentReader::open(&layout.disk, &path, segment_position)?;
        let chain_seed = expected.map_or(reader.header().chain_seed, |(_, chain)| chain);
        if let Some((sequence, _)) = expected
            && name.first != sequence
        {
            return Err(Fault::corrupt(&path, 0, format!("segment {sequence} is missing before this one")));
        }
        reader.expect_header(SegmentHeader { kind: LogKind::REVISIONS, sequence: name.last, chain_seed })?;
        let mut segment = Replayed {
            id,
            path: &path,
            span: None,
            marks: AppendList::new(),
            record_bytes: 0,
            sum: 0,
            dropped: None,
            origin: None,
        };
        let (mut tail, mut is_complete) = (reader.tail(), true);
        while let Some(frame) = reader.next()? {
            if frame.offset > end {
                break;
            }
            self.frame(&frame, &mut segment)?;
            (tail, is_complete) = (reader.tail(), frame.kind != FRAME_UNFINISHED);
        }
        if !is_complete {
            return Err(Fault::corrupt(&path, tail.offset, "the last frame of a batch is missing"));
        }
        if let Some(ending) = reader.ending() {
            assert!(ending == Ending::Clean || segment_position == SegmentPosition::Last);
            // An empty frame may follow the last one.
            tail = reader.tail();
        }
        let Replayed { span, marks, record_bytes, sum, dropped, origin, .. } = segment;
        // Segments rewritten by older versions lack the sum of their dropped records.
        self.complete &= origin.is_none() || dropped.is_some();
        let sum = sum.wrapping_add(dropped.unwrap_or_default());
        self.sum = self.sum.wrapping_add(sum);
        let (chain, cleaned) = origin.unwrap_or((tail.chain, crate::state::NEVER_COMPACTED));
        let salt = reader.header().salt();
        let file = Arc::new(reader.into_file());
        let len = tail.offset;
        let segment = Segment {
            id,
            path: path.into(),
            file,
            salt,
            len,
            written: len,
            span,
            marks,
            record_bytes,
            sum,
            chain_seed,
            chain,
            cleaned,
        };
        Ok((segment, chain, tail))
    }

    fn frame(&mut self, frame: &Frame, segment: &mut Replayed<'_>) -> Result<(), Fault> {
        let corrupt = |at: u64, what: String| Fault::corrupt(segment.path, at, what);
        if ![FRAME_CHANGES, FRAME_CHECKPOINT, FRAME_PART, FRAME_UNFINISHED].contains(&frame.kind) {
            return Err(corrupt(frame.offset, format!("a frame of unknown kind {}", frame.kind)));
        }
        let prelude = prelude_in(segment.path, frame)?;
        let state = &mut self.state;
        if frame.kind != FRAME_PART {
            if prelude.applied < state.applied
                || prelude.revision < state.revision
                || prelude.compacted < state.compacted
            {
                return Err(corrupt(
                    frame.offset,
                    "the applied index, revision or compacted revision decreases".into(),
                ));
            }
            state.applied = prelude.applied;
            state.term = prelude.term;
            state.revision = prelude.revision;
            state.compacted = prelude.compacted;
        }
        let frame_end = frame.offset + frame.body.len() as u64;
        let mut at = frame.offset + PRELUDE_BYTES as u64;
        while at < frame_end {
            let rest = &frame.body[(at - frame.offset) as usize..];
            // The frame's checksum has been verified, and it covers every item.
            let Some(item) = Item::decode_unchecked(rest) else {
                return Err(corrupt(at, "an item of unknown kind or wrong size".into()));
            };
            if let Some(change) = item.change() {
                if change.revision <= self.last_change {
                    return Err(corrupt(at, format!("revision {:?} follows {:?}", change.revision, self.last_change)));
                }
                if frame.kind != FRAME_PART && change.revision.main > prelude.revision {
                    return Err(corrupt(
                        at,
                        format!("revision {:?} is above the revision of its frame", change.revision),
                    ));
                }
                self.change(&change, segment.id, at, item.size);
                segment.sum = segment.sum.wrapping_add(chain::change(change.tombstone, change.revision, change.kv));
                segment.record_change(change.revision, at, item.size, frame_end);
            } else if item.kind.is_key_change() {
                return Err(corrupt(at, "malformed key change".into()));
            } else if item.kind == ItemKind::Origin {
                let mut body = item.body;
                let origin = take_varint(&mut body).zip(take_varint(&mut body));
                let Some((chain, cleaned)) = origin else {
                    return Err(corrupt(at, "malformed origin item".into()));
                };
                segment.origin = Some((chain as u32, cleaned as i64));
            } else if item.kind == ItemKind::Dropped {
                let Ok(dropped) = item.body.try_into() else {
                    return Err(corrupt(at, "malformed sum of dropped records".into()));
                };
                segment.dropped = Some(u64::from_le_bytes(dropped));
            } else if item.kind == ItemKind::Chain && self.at_end {
                self.chain = take_chain(item.body);
            } else if self.at_end {
                replay_item(&mut self.state, &item).map_err(|what| corrupt(at, what))?;
            }
            at += item.size as u64;
        }
        Ok(())
    }

    fn change(&mut self, change: &Change<'_>, segment: u32, at: u64, size: usize) {
        self.last_change = change.revision;
        let kv = &change.kv_fields;
        let head = Head {
            modified: change.revision,
            created: if change.tombstone { 0 } else { kv.create_revision },
            version: if change.tombstone { 0 } else { kv.version },
            location: location_of(segment, at, size, kv.lease != 0),
        };
        let old = self.state.keys.insert(kv.key, head);
        if kv.lease != 0 {
            self.leased.insert(kv.key.to_vec(), kv.lease);
        } else if old.is_some_and(|old| is_leased(old.location)) {
            self.leased.remove(kv.key);
        }
        if let Some(old) = old
            && change.revision.main <= self.compacted
        {
            *self.dead.entry(old.location.segment).or_default() += u64::from(old.location.size_bytes);
        }
    }

    /// Returns the final state, after attaching keys to their leases and removing compacted tombstones.
    fn finish(mut self) -> Result<(State, BTreeMap<u32, u64>), Fault> {
        let mut compacted_keys = Vec::new();
        let mut scan = self.state.keys.scan(crate::keys::KeyRange::ALL);
        while let Some((key, head)) = scan.next() {
            if head.is_tombstone() && head.modified.main < self.compacted {
                compacted_keys.push(key.to_vec());
                *self.dead.entry(head.location.segment).or_default() += u64::from(head.location.size_bytes);
            }
        }
        for key in compacted_keys {
            self.state.keys.remove(&key);
        }
        for (key, lease) in &self.leased {
            // Revoking a lease deletes its keys. An unknown lease (from an old snapshot) is ignored, as in etcd.
            self.state.leases.attach(*lease, key);
        }
        let (base, offset) = match self.chain {
            Some(known) => known,
            None if self.complete => (chain::GENESIS, 0),
            None => (Chain::foreign_base(self.state.applied, self.sum), 0),
        };
        let keys = self.sum.wrapping_add(offset);
        self.state.chain = Chain::of(&self.state.roster, &self.state.alarms, base, offset, keys);
        self.state.chain.unwritten = self.chain.is_none();
        Ok((self.state, self.dead))
    }
}

/// The index of the segment being replayed.
struct Replayed<'a> {
    id: u32,
    path: &'a str,
    span: Option<(Revision, Revision)>,
    marks: AppendList<crate::revlog::segment::Mark>,
    record_bytes: u64,
    /// The hash chain contribution of its records.
    sum: u64,
    /// The hash chain contribution of the records that a sweep has dropped.
    dropped: Option<u64>,
    /// In a rewritten segment: the final checksum before the rewrite, and the compacted revision at the rewrite.
    origin: Option<(u32, i64)>,
}

impl Replayed<'_> {
    fn record_change(&mut self, revision: Revision, at: u64, size_bytes: usize, frame_end: u64) {
        self.record_bytes += size_bytes as u64;
        crate::revlog::segment::record_change(&mut self.span, &mut self.marks, revision, at, frame_end);
    }
}

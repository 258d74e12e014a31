//! Writes the index file from a snapshot of the store, one frame at a time.
//!
//! The file is written under a temporary name, synced and renamed. The directory is not synced, because the previous
//! file is just as correct.

use std::sync::Arc;

use bytes::Bytes;
use disk::{LogKind, SegmentHeader, SegmentWriter};

use super::{FRAME_END, FRAME_KEYS, FRAME_LEASED, FRAME_PAGES, FRAME_SEGMENT, FRAME_START};
use crate::fault::Fault;
use crate::ids::LeaseId;
use crate::keys::{Head, KeyRange};
use crate::revlog::item::{put_bytes, put_varint};
use crate::revlog::log::{Log, is_leased, offset_of};
use crate::revlog::page::put_revision;
use crate::revlog::resident::Resident;
use crate::revlog::segment::Summary;
use crate::state::State;
use crate::storage::layout::Layout;
use crate::storage::name::{INDEX, Name, TEMPORARY};
use crate::storage::writer::Writer;

/// A frame ends at this size.
const FRAME_BYTES: usize = 128 << 10;
/// How much may be written before it is synced. One long sync would delay those of the write-ahead log.
const SYNC_BYTES: u64 = 4 << 20;
/// The file is due when the segments that it does not cover are this many times as large as it will be. That bounds
/// both the share of its writes and the replay at a start.
const GROWTH_FACTOR: u64 = 4;
/// An index that may exceed this is not written. Offsets in a file of frames end at 4 GiB.
const FILE_BYTES_MAX: u64 = 3 << 30;

/// What is written next.
#[derive(Debug)]
enum Next {
    Start,
    /// The segment at this position.
    Segment(usize),
    /// Its pages from this one on.
    Pages(usize, usize),
    /// The keys from this one on.
    Keys(Vec<u8>),
    /// The keys of the leases from this id and key on.
    Leased(LeaseId, Bytes),
    End,
}

/// An index file that is being written, from [`Store::begin_index`](crate::Store::begin_index).
#[derive(Debug)]
pub struct IndexWriter {
    layout: Layout,
    base: u64,
    names: Vec<Name>,
    log: Log,
    state: State,
    file: Option<SegmentWriter>,
    next: Next,
}

impl IndexWriter {
    /// See [`Store::begin_index`](crate::Store::begin_index).
    pub(crate) fn begin(writer: &mut Writer, state: &State) -> Result<Option<IndexWriter>, Fault> {
        let sealed = Arc::clone(&writer.log.sealed);
        let unindexed = sealed.iter().filter(|segment| !writer.indexed.contains(&segment.id));
        let unindexed_bytes: u64 = unindexed.map(|segment| segment.summary.len).sum();
        // Keys take about half as much space in the file as in memory.
        let pages_bytes: usize = sealed.iter().map(|segment| segment.index.memory_bytes()).sum();
        let file_bytes = (pages_bytes + state.keys.memory_bytes() / 2) as u64;
        let fits = |free| free > writer.layout.sweep_reserve_bytes + 2 * file_bytes;
        if unindexed_bytes < (GROWTH_FACTOR * file_bytes).max(writer.layout.segment_bytes / 2)
            || !writer.layout.free_bytes().is_none_or(fits)
        {
            return Ok(None);
        }
        // The file must not be ahead of the log. After a power loss, the same entries can be written to other offsets.
        writer.sync()?;
        writer.indexed = sealed.iter().map(|segment| segment.id).collect();
        Ok(Some(IndexWriter {
            layout: writer.layout.clone(),
            base: writer.base,
            names: writer.names.clone(),
            log: Log { resident: Resident::default(), ..writer.log.clone() },
            state: state.clone(),
            file: None,
            next: Next::Start,
        }))
    }

    /// Writes one frame. Returns whether the file is complete.
    ///
    /// # Errors
    /// If the file cannot be written. This affects nothing but the time of the next start. Drop the writer.
    pub fn step(&mut self) -> Result<bool, Fault> {
        let path = self.layout.path(INDEX) + TEMPORARY;
        let mut body = Vec::with_capacity(FRAME_BYTES + FRAME_BYTES / 8);
        let kind = self.encode(&mut body);
        self.write(&path, kind, &body).map_err(|error| {
            self.file = None;
            // A leftover file is removed by the next writer, or when the log is opened.
            let _ = self.layout.disk.remove(&path);
            Fault::disk(&path, error)
        })
    }

    fn write(&mut self, path: &str, kind: u8, body: &[u8]) -> std::io::Result<bool> {
        let disk = &self.layout.disk;
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                disk.remove_if_exists(path)?;
                let header = SegmentHeader { kind: LogKind::INDEX, sequence: self.state.applied.0, chain_seed: 0 };
                none.insert(SegmentWriter::create(disk.as_ref(), path, header)?)
            }
        };
        if file.len() > FILE_BYTES_MAX {
            return Err(std::io::ErrorKind::FileTooLarge.into());
        }
        file.append(&[(kind, &[body])])?;
        if kind == FRAME_END || file.len() - file.synced() >= SYNC_BYTES {
            file.sync()?;
        }
        if kind == FRAME_END {
            disk.rename(path, &self.layout.path(INDEX))?;
        }
        Ok(kind == FRAME_END)
    }

    /// Encodes the next frame, and returns its kind.
    fn encode(&mut self, out: &mut Vec<u8>) -> u8 {
        let segment_or_keys = |at| if at < self.names.len() { Next::Segment(at) } else { Next::Keys(Vec::new()) };
        let (kind, next) = match self.next {
            Next::Start => {
                put_varint(out, self.base);
                put_varint(out, self.state.revision as u64);
                (FRAME_START, segment_or_keys(0))
            }
            Next::Segment(at) => {
                let (Name { first, last, generation }, segment) = (self.names[at], &self.log.sealed[at]);
                let Summary { len, end, record_bytes, sum, dropped, chain, cleaned } = segment.summary;
                let name = [first, last, generation.into(), segment.salt.into()];
                for number in name.into_iter().chain([len, record_bytes, sum, dropped, chain.into(), cleaned as u64]) {
                    put_varint(out, number);
                }
                put_revision(out, end);
                (FRAME_SEGMENT, Next::Pages(at, 0))
            }
            Next::Pages(at, first) => {
                let index = &self.log.sealed[at].index;
                let mut page = first;
                while out.len() < FRAME_BYTES && index.encode_page(page, out) {
                    page += 1;
                }
                (FRAME_PAGES, if out.len() < FRAME_BYTES { segment_or_keys(at + 1) } else { Next::Pages(at, page) })
            }
            Next::Keys(ref from) => (FRAME_KEYS, self.encode_keys(from, out)),
            Next::Leased(id, ref from) => (FRAME_LEASED, self.encode_leased(id, from, out)),
            Next::End => (FRAME_END, Next::End),
        };
        self.next = next;
        kind
    }

    fn encode_keys(&self, from: &[u8], out: &mut Vec<u8>) -> Next {
        let (mut scan, mut last) = (self.state.keys.scan(KeyRange::From(from)), Vec::new());
        while let Some((key, head)) = scan.next() {
            if out.len() >= FRAME_BYTES {
                return Next::Keys(key.to_vec());
            }
            let shared = last.iter().zip(key).take_while(|(last, next)| last == next).count();
            put_varint(out, shared as u64);
            put_bytes(out, &key[shared..]);
            last.truncate(shared);
            last.extend_from_slice(&key[shared..]);
            put_head(out, &head, &self.log);
        }
        Next::Leased(LeaseId::MIN, Bytes::new())
    }

    fn encode_leased(&self, first: LeaseId, from: &Bytes, out: &mut Vec<u8>) -> Next {
        for (id, lease) in self.state.leases.iter_from(first) {
            for key in lease.keys_from(if id == first { from.clone() } else { Bytes::new() }) {
                if out.len() >= FRAME_BYTES {
                    return Next::Leased(id, key.clone());
                }
                out.extend_from_slice(&id.to_le_bytes());
                put_bytes(out, key);
            }
        }
        Next::End
    }
}

/// Appends a head. Its location is the present one, and names the segment by its position.
fn put_head(out: &mut Vec<u8>, head: &Head, log: &Log) {
    let Head { modified, created, version, location, .. } = *head;
    let (segment, position) = log.segment_of(modified);
    let offset = match segment.id == location.segment {
        true => offset_of(location),
        false => log.find(modified).map_or(0, |found| found.entry.offset.into()),
    };
    put_revision(out, modified);
    let size = u64::from(location.size_bytes) << 1 | u64::from(is_leased(location));
    for number in [modified.main.wrapping_sub(created) as u64, version as u64, position as u64, offset, size] {
        put_varint(out, number);
    }
}

//! A segment that is written in one go: the output of a sweep, or a part of an installed snapshot.
//!
//! It holds only key changes, in frames of about [`FRAME_BYTES`]. It joins the log only when it is committed: a sweep
//! renames it, and an installation writes a checkpoint after its last part.

use bytes::{BufMut, BytesMut};
use disk::segment::FRAME_HEADER_BYTES;
use disk::{Disk, LogKind, SegmentHeader, SegmentWriter};

use super::frame::{FRAME_PART, append};
use crate::chain;
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::keys::Location;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::revlog::item::{
    ItemKind, PRELUDE_BYTES, Prelude, bind_items, encode_change, encode_item, put_varint, unbind_item,
};
use crate::revlog::log::{Log, location_of};
use crate::revlog::page::IndexEntry;
use crate::revlog::segment::Segment;

/// The size at which a frame is written.
const FRAME_BYTES: usize = 256 << 10;

/// How much may be written before it is synced.
const SYNC_BYTES: u64 = 2 << 20;

/// Information in a rewritten segment about the segments that it replaces.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    /// The final checksum of the last replaced segment, which the next segment starts from.
    pub(super) chain: u32,
    /// The segment contains no record that a compaction to this revision drops.
    pub(super) cleaned: i64,
}

/// The writer of such a segment.
#[derive(Debug)]
pub(super) struct Part {
    segment: SegmentWriter,
    /// The part is the active segment. The sealed ones are the earlier parts of a snapshot.
    log: Log,
    origin: Option<Origin>,
    body: BytesMut,
}

impl Part {
    /// Begins a segment at `path`, which must not exist.
    pub(super) fn create(
        disk: &dyn Disk,
        path: String,
        sequence: u64,
        chain_seed: u32,
        id: u32,
        origin: Option<Origin>,
    ) -> Result<Part, Fault> {
        let header = SegmentHeader { kind: LogKind::REVISIONS, sequence, chain_seed };
        let segment = SegmentWriter::create(disk, &path, header).map_err(|error| Fault::disk(&path, error))?;
        let log = Log::new(Segment::new(id, &path, segment.file(), header, segment.len()));
        let mut part = Part { segment, log, origin, body: BytesMut::new() };
        part.begin_body();
        if let Some(Origin { chain, cleaned }) = origin {
            encode_item(&mut part.body, ItemKind::Origin, |out| {
                put_varint(out, u64::from(chain));
                put_varint(out, cleaned as u64);
            });
        }
        Ok(part)
    }

    /// Closes this part, and continues in a new one at `path`.
    pub(super) fn continue_in(&mut self, disk: &dyn Disk, path: String, sequence: u64, id: u32) -> Result<(), Fault> {
        self.close()?;
        let next = Part::create(disk, path, sequence, self.segment.chain(), id, None)?;
        self.segment = next.segment;
        self.log.continue_in(next.log.active);
        Ok(())
    }

    /// Bytes of the segment so far.
    pub(super) fn size_bytes(&self) -> u64 {
        self.segment.len() + self.body.len() as u64
    }

    /// Where the next item begins.
    fn next_offset(&self) -> u64 {
        self.size_bytes() + FRAME_HEADER_BYTES
    }

    /// Adds a key change. Returns its location.
    pub(super) fn change(
        &mut self,
        tombstone: bool,
        revision: Revision,
        previous: Option<Revision>,
        kv: &KeyValueRef<'_>,
    ) -> Result<Location, Fault> {
        let offset = self.next_offset();
        let (_, size, kv_start) = encode_change(&mut self.body, tombstone, revision, previous, kv);
        let location = location_of(self.log.active.id, offset, size).leased_if(kv.lease != 0);
        self.log.active.add_sum(chain::change(tombstone, revision, &self.body[kv_start..]));
        self.log.push(revision, tombstone, previous, location);
        self.flush_if(FRAME_BYTES)?;
        Ok(location)
    }

    /// The contribution of the records so far to the hash chain, with those of earlier parts.
    pub(super) fn sum(&self) -> u64 {
        self.log.sum()
    }

    /// Stores the hash chain contribution of the dropped records. Call it once, after the last record.
    pub(super) fn dropped(&mut self, sum: u64) {
        encode_item(&mut self.body, ItemKind::Dropped, |out| out.put_u64_le(sum));
        self.log.active.summary.dropped = sum;
    }

    /// Copies a record, given its entry in the index, its KeyValue and its whole item.
    pub(super) fn copy(&mut self, entry: &IndexEntry, kv: &[u8], item: &[u8]) -> Result<(), Fault> {
        self.log.active.add_sum(chain::change(entry.tombstone, entry.revision, kv));
        self.log.active.push(&IndexEntry { offset: self.next_offset() as u32, ..*entry });
        let start = self.body.len();
        self.body.extend_from_slice(item);
        unbind_item(&mut self.body[start..]);
        self.flush_if(FRAME_BYTES)
    }

    /// Syncs if [`SYNC_BYTES`] are unsynced, to keep the final sync short.
    pub(super) fn sync_some(&mut self) -> Result<(), Fault> {
        if self.segment.len() - self.segment.synced() < SYNC_BYTES {
            return Ok(());
        }
        self.segment.sync().map_err(|error| Fault::disk(self.path(), error))
    }

    /// Writes the buffered records and syncs.
    pub(super) fn close(&mut self) -> Result<(), Fault> {
        if self.body.len() > PRELUDE_BYTES || self.segment.is_empty() {
            self.flush()?;
        }
        self.segment.sync().map_err(|error| Fault::disk(self.path(), error))?;
        let Segment { written, summary, .. } = &mut self.log.active;
        (*written, summary.len, summary.chain) = (self.segment.len(), self.segment.len(), self.segment.chain());
        if let Some(Origin { chain, cleaned }) = self.origin {
            (summary.chain, summary.cleaned) = (chain, cleaned);
        }
        Ok(())
    }

    /// The closed part as the active segment of a log. The caller renames the file if needed.
    pub(super) fn into_log(self) -> Log {
        assert_eq!(self.log.active.written, self.segment.len(), "the part is closed");
        self.log
    }

    /// The path of the file being written.
    pub(super) fn path(&self) -> &str {
        &self.log.active.path
    }

    fn begin_body(&mut self) {
        self.body.clear();
        self.body.resize(PRELUDE_BYTES, 0);
    }

    fn flush_if(&mut self, size: usize) -> Result<(), Fault> {
        if self.body.len() >= size { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Fault> {
        // A part does not correspond to a position of the store, so its prelude is zero.
        let prelude = Prelude { applied: Index(0), term: Term(0), revision: 0, compacted: 0 }.encode(self.body.len());
        self.body[..PRELUDE_BYTES].copy_from_slice(&prelude);
        bind_items(&mut self.body, self.log.active.salt, self.segment.len() + FRAME_HEADER_BYTES);
        append(&mut self.segment, &self.log.active.path, FRAME_PART, &self.body)?;
        self.begin_body();
        Ok(())
    }
}

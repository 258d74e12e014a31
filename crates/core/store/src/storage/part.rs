//! A segment that is written in one go: the output of a sweep, or a part of an installed snapshot.
//!
//! It holds only key changes, in frames of about [`FRAME_BYTES`]. It joins the log only when it is committed: a sweep
//! renames it, and an installation writes a checkpoint after its last part.

use std::sync::Arc;

use bytes::{BufMut, BytesMut};
use disk::segment::FRAME_HEADER_BYTES;
use disk::{Disk, LogKind, SegmentHeader, SegmentWriter};

use super::frame::{FRAME_PART, append};
use crate::chain;
use crate::fault::Fault;
use crate::keys::Location;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::revlog::append_list::AppendList;
use crate::revlog::item::{
    Change, ItemKind, PRELUDE_BYTES, Prelude, bind_items, encode_change, encode_item, put_varint, unbind_item,
};
use crate::revlog::log::location_of;
use crate::revlog::segment::{Mark, Segment, record_change};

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
pub(super) struct Part<D: Disk> {
    segment: SegmentWriter<D::File>,
    path: String,
    id: u32,
    chain_seed: u32,
    salt: u32,
    origin: Option<Origin>,
    body: BytesMut,
    /// The revision, offset and size of each record in `body`.
    buffered: Vec<(Revision, usize, usize)>,
    record_bytes: u64,
    /// The hash chain contribution of its records, including dropped ones.
    sum: u64,
    span: Option<(Revision, Revision)>,
    marks: AppendList<Mark>,
}

impl<D: Disk> Part<D> {
    /// Begins a segment at `path`, which must not exist.
    pub(super) fn create(
        disk: &D,
        path: String,
        sequence: u64,
        chain_seed: u32,
        id: u32,
        origin: Option<Origin>,
    ) -> Result<Part<D>, Fault> {
        let header = SegmentHeader { kind: LogKind::REVISIONS, sequence, chain_seed };
        let segment = SegmentWriter::create(disk, &path, header).map_err(|error| Fault::disk(&path, error))?;
        let mut part = Part {
            segment,
            path,
            id,
            chain_seed,
            salt: header.salt(),
            origin,
            body: BytesMut::new(),
            buffered: Vec::new(),
            record_bytes: 0,
            sum: 0,
            span: None,
            marks: AppendList::new(),
        };
        part.begin_body();
        if let Some(Origin { chain, cleaned }) = origin {
            encode_item(&mut part.body, ItemKind::Origin, |out| {
                put_varint(out, u64::from(chain));
                put_varint(out, cleaned as u64);
            });
        }
        Ok(part)
    }

    /// Bytes of the segment so far.
    pub(super) fn size_bytes(&self) -> u64 {
        self.segment.len() + self.body.len() as u64
    }

    /// Adds a key change. Returns its location.
    pub(super) fn change(
        &mut self,
        tombstone: bool,
        revision: Revision,
        previous: Option<Revision>,
        kv: &KeyValueRef<'_>,
    ) -> Result<Location, Fault> {
        let offset = self.segment.len() + FRAME_HEADER_BYTES;
        let (start, size, kv_start) = encode_change(&mut self.body, tombstone, revision, previous, kv);
        self.sum = self.sum.wrapping_add(chain::change(tombstone, revision, &self.body[kv_start..]));
        self.buffered.push((revision, start, size));
        self.flush_if(FRAME_BYTES)?;
        Ok(location_of(self.id, offset + start as u64, size, kv.lease != 0))
    }

    /// The contribution of the records so far to the hash chain.
    pub(super) fn sum(&self) -> u64 {
        self.sum
    }

    /// Stores the hash chain contribution of the dropped records. Call it once, after the last record.
    pub(super) fn dropped(&mut self, sum: u64) {
        encode_item(&mut self.body, ItemKind::Dropped, |out| out.put_u64_le(sum));
        self.sum = self.sum.wrapping_add(sum);
    }

    /// Copies the encoded item of a change.
    pub(super) fn copy(&mut self, change: &Change<'_>, item: &[u8]) -> Result<(), Fault> {
        let revision = change.revision;
        self.sum = self.sum.wrapping_add(chain::change(change.tombstone, revision, change.kv));
        self.buffered.push((revision, self.body.len(), item.len()));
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
        self.segment.sync().map_err(|error| Fault::disk(&self.path, error))
    }

    /// Writes the buffered records and syncs. Returns the final checksum.
    pub(super) fn close(&mut self) -> Result<u32, Fault> {
        if self.body.len() > PRELUDE_BYTES || self.segment.is_empty() {
            self.flush()?;
        }
        self.segment.sync().map_err(|error| Fault::disk(&self.path, error))?;
        Ok(self.segment.chain())
    }

    /// Closes the part and returns it as a readable segment. The caller renames the file if needed.
    pub(super) fn finish(mut self) -> Result<Segment<D::File>, Fault> {
        self.close()?;
        Ok(Segment {
            id: self.id,
            path: self.path.into(),
            file: self.segment.file(),
            salt: self.salt,
            len: self.segment.len(),
            written: self.segment.len(),
            span: self.span,
            marks: self.marks,
            record_bytes: self.record_bytes,
            sum: self.sum,
            chain_seed: self.chain_seed,
            chain: self.origin.map_or(self.segment.chain(), |origin| origin.chain),
            cleaned: self.origin.map_or(crate::state::NEVER_COMPACTED, |origin| origin.cleaned),
        })
    }

    /// The path of the file being written.
    pub(super) fn path(&self) -> &str {
        &self.path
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
        let prelude = Prelude { applied: 0, term: 0, revision: 0, compacted: 0 }.encode(self.body.len());
        self.body[..PRELUDE_BYTES].copy_from_slice(&prelude);
        bind_items(&mut self.body, self.salt, self.segment.len() + FRAME_HEADER_BYTES);
        let offset = append(&mut self.segment, &self.path, FRAME_PART, &self.body)?;
        let frame_end = self.segment.len();
        for (revision, start, size) in self.buffered.drain(..) {
            self.record_bytes += size as u64;
            record_change(&mut self.span, &mut self.marks, revision, offset + start as u64, frame_end);
        }
        self.begin_body();
        Ok(())
    }
}

impl<F> Segment<F> {
    /// Updates the path after a rename.
    pub(super) fn renamed(mut self, path: String) -> Segment<F> {
        self.path = Arc::from(path);
        self
    }
}

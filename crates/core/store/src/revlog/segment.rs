//! The read side of one segment of the revision log: its file, its readable length and the index of its records.

use std::sync::Arc;

use disk::{DiskFile, SegmentHeader};

use super::item::{Item, item_size};
use super::page::IndexEntry;
use super::record_index::RecordIndex;
use crate::fault::Fault;
use crate::revision::{NEVER_COMPACTED, Revision};

/// A segment. Cloning is cheap, and later appends do not affect a clone.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    /// Unique since the store was opened. Locations refer to segments by this id.
    pub(crate) id: u32,
    pub(crate) path: Arc<str>,
    pub(crate) file: Arc<dyn DiskFile>,
    /// Binds the checksums of frames and items to this segment.
    pub(crate) salt: u32,
    /// The checksum that it starts from.
    pub(crate) chain_seed: u32,
    /// The bytes written to the file. Later frames are entirely among the resident bodies.
    pub(crate) written: u64,
    pub(crate) summary: Summary,
    pub(crate) index: RecordIndex,
}

/// The numbers that result from reading a whole segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    /// Bytes that may be read.
    pub(crate) len: u64,
    /// No record up to the end of this segment is newer, and every later record is.
    pub(crate) end: Revision,
    /// The bytes of its key changes, live or dead. The rest is framing and items that a later checkpoint supersedes.
    pub(crate) record_bytes: u64,
    /// The hash chain contribution of its records.
    pub(crate) sum: u64,
    /// The hash chain contribution of the records that sweeps have dropped.
    pub(crate) dropped: u64,
    /// The checksum that its successor starts from; 0 until there is a successor.
    pub(crate) chain: u32,
    /// A sweep has removed all records that a compaction to this revision drops; -1 if it has removed none.
    pub(crate) cleaned: i64,
}

impl Segment {
    /// A segment of `len` bytes without records.
    pub(crate) fn new(id: u32, path: &str, file: Arc<dyn DiskFile>, header: SegmentHeader, len: u64) -> Segment {
        let end = Revision::default();
        let summary = Summary { len, end, record_bytes: 0, sum: 0, dropped: 0, chain: 0, cleaned: NEVER_COMPACTED };
        let (salt, chain_seed) = (header.salt(), header.chain_seed);
        Segment { id, path: path.into(), file, salt, chain_seed, written: len, summary, index: RecordIndex::new() }
    }

    /// Indexes the next record.
    pub(crate) fn push(&mut self, entry: &IndexEntry) {
        self.summary.record_bytes += u64::from(entry.size);
        self.summary.end = entry.revision;
        self.index.push(entry);
    }

    /// Adds the hash chain contribution of new records.
    pub(crate) fn add_sum(&mut self, sum: u64) {
        self.summary.sum = self.summary.sum.wrapping_add(sum);
    }

    /// Fills `buffer` from `offset` on.
    pub(super) fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<(), Fault> {
        self.check_read(self.file.read_at(offset, buffer), offset, buffer.len())
    }

    /// Appends `size` bytes from `offset` on.
    pub(super) fn append(&self, offset: u64, size: usize, out: &mut Vec<u8>) -> Result<(), Fault> {
        self.check_read(self.file.read_to_vec(offset, size, out), offset, size)
    }

    fn check_read(&self, count: std::io::Result<usize>, offset: u64, size: usize) -> Result<(), Fault> {
        if count.map_err(|error| disk::SegmentError::of_read(&self.path, offset, error))? < size {
            return Err(Fault::corrupt(&self.path, offset, "the segment ends in the middle of a record"));
        }
        Ok(())
    }

    /// Verifies that `item`, which was read at `offset`, is the record of `revision`. Returns the offset of its KeyValue.
    pub(super) fn verify(&self, offset: u64, item: &[u8], revision: Revision) -> Result<usize, Fault> {
        let corrupt = |what: String| Fault::corrupt(&self.path, offset, what);
        let decoded = Item::decode(item, self.salt, offset).filter(|_| item_size(item) == Some(item.len()));
        let item = decoded.ok_or_else(|| corrupt("record checksum mismatch (corrupt or misplaced data)".into()))?;
        match item.change() {
            Some(change) if change.revision == revision => Ok(change.kv_start),
            _ => Err(corrupt(format!("this is not the record of revision {revision:?}"))),
        }
    }
}

/// The position of the only one of these segments that can hold `revision`. Their number, if it is newer than all.
pub(crate) fn position_of(sealed: &[Arc<Segment>], revision: Revision) -> usize {
    match sealed.last() {
        Some(last) if last.summary.end < revision => sealed.len(),
        _ => sealed.partition_point(|segment| segment.summary.end < revision),
    }
}

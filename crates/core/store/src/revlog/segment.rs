//! The read side of one segment of the revision log: its file, its readable length and its revision index.
//!
//! The index is sparse, with one mark for every few KiB of records. It is kept in memory and rebuilt on restart.
//! Readers walk from the nearest mark. In return, the index takes only about 0.5% of the size of the log.

use std::sync::Arc;

use super::append_list::AppendList;
use crate::revision::Revision;

/// The minimum distance between two marks.
const MARK_EVERY_BYTES: u64 = 4 << 10;

/// An index entry: the revision and offset of a record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    pub(crate) revision: Revision,
    /// Where its item begins, in bytes from the start of the file.
    pub(crate) at: u32,
    /// Where the frame that holds it ends.
    pub(crate) frame_end: u32,
}

/// A segment. Cloning is cheap, and later appends do not affect a clone.
#[derive(Debug)]
pub(crate) struct Segment<F> {
    /// Unique since the store was opened. Locations refer to segments by this id.
    pub(crate) id: u32,
    pub(crate) path: Arc<str>,
    pub(crate) file: Arc<F>,
    /// Binds the checksums of frames and items to this segment.
    pub(crate) salt: u32,
    /// Bytes that may be read.
    pub(crate) len: u64,
    /// The bytes written to the file. Later frames are entirely among the resident bodies.
    pub(crate) written: u64,
    /// The revisions of its first and last key change.
    pub(crate) span: Option<(Revision, Revision)>,
    pub(crate) marks: AppendList<Mark>,
    /// The bytes of its key changes, live or dead. The rest is framing and items that a later checkpoint supersedes.
    pub(crate) record_bytes: u64,
    /// The hash chain contribution of its records, including those that a sweep has dropped.
    pub(crate) sum: u64,
    /// The checksum that it starts from.
    pub(crate) chain_seed: u32,
    /// The checksum that its successor starts from; 0 until there is a successor.
    pub(crate) chain: u32,
    /// A sweep has removed all records that a compaction to this revision drops; -1 if the segment was never rewritten.
    pub(crate) cleaned: i64,
}

impl<F> Clone for Segment<F> {
    fn clone(&self) -> Segment<F> {
        Segment {
            id: self.id,
            path: self.path.clone(),
            file: self.file.clone(),
            salt: self.salt,
            len: self.len,
            written: self.written,
            span: self.span,
            marks: self.marks.clone(),
            record_bytes: self.record_bytes,
            sum: self.sum,
            chain_seed: self.chain_seed,
            chain: self.chain,
            cleaned: self.cleaned,
        }
    }
}

impl<F> Segment<F> {
    /// Indexes the record at offset `at`, in the frame that ends at `frame_end`. Records must come in order.
    pub(crate) fn record_change(&mut self, revision: Revision, at: u64, size_bytes: usize, frame_end: u64) {
        self.record_bytes += size_bytes as u64;
        record_change(&mut self.span, &mut self.marks, revision, at, frame_end);
    }

    /// The last mark at or before `revision`, or else the first one. `None` when the segment holds no record.
    pub(crate) fn mark_before(&self, revision: Revision) -> Option<Mark> {
        let above = self.marks.partition_point(|mark| mark.revision <= revision);
        (self.marks.len() > 0).then(|| *self.marks.get(above.saturating_sub(1)))
    }
}

/// See [`Segment::record_change`].
pub(crate) fn record_change(
    span: &mut Option<(Revision, Revision)>,
    marks: &mut AppendList<Mark>,
    revision: Revision,
    at: u64,
    frame_end: u64,
) {
    let first = match *span {
        None => revision,
        Some((first, last)) => {
            assert!(last < revision, "revisions of the log ascend");
            first
        }
    };
    *span = Some((first, revision));
    if marks.last().is_none_or(|mark| at >= u64::from(mark.at) + MARK_EVERY_BYTES) {
        marks.push(Mark { revision, at: at as u32, frame_end: frame_end as u32 });
    }
}

//! The kinds of frames in the revision log, and appending one.

use disk::SegmentWriter;

use crate::fault::Fault;

/// A frame of changes.
pub(crate) const FRAME_CHANGES: u8 = 1;
/// A checkpoint; the first frame of a segment that was written by applying.
pub(crate) const FRAME_CHECKPOINT: u8 = 2;
/// A frame in a segment that cannot end a log: a part of an installed snapshot, or the output of a sweep.
pub(crate) const FRAME_PART: u8 = 3;

/// A frame of changes whose batch continues in the next frame of this segment.
pub(crate) const FRAME_UNFINISHED: u8 = 4;

/// Appends one frame; returns where its body begins.
pub(super) fn append(segment: &mut SegmentWriter, path: &str, kind: u8, body: &[u8]) -> Result<u64, Fault> {
    let offsets = segment.append(&[(kind, &[body])]).map_err(|error| Fault::disk(path, error))?;
    Ok(offsets[0])
}

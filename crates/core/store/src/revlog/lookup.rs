//! Finds records in the revision log.
//!
//! A lookup by [`Location`] takes one read. A lookup by revision selects the segment by its revision span, finds the
//! nearest preceding mark in the segment's index, and walks from there. History is followed by revision, because a
//! sweep moves records. A record whose segment has been rewritten is found by revision too.
//!
//! Reading changes nothing and takes no lock. Each item read from disk is verified.

use bytes::Bytes;
use disk::DiskFile;

use super::item::{CHANGE_START_BYTES_MAX, ITEM_HEADER_BYTES, Item, item_size, kv_start};
use super::log::{Log, Record, offset_of};
use super::segment::Segment;
use super::walk::Walk;
use crate::fault::Fault;
use crate::keys::Location;
use crate::revision::Revision;

/// The read size for a lookup by revision.
const LOOKUP_BYTES: usize = 8 << 10;

impl<F: DiskFile> Log<F> {
    /// The record of `revision`, which was written at `location`.
    pub(crate) fn record(&self, location: Location, revision: Revision) -> Result<Record, Fault> {
        let (offset, size) = (offset_of(location), location.size_bytes as usize);
        if let Some(mut body) = self.resident.from(location.segment, offset) {
            body.truncate(size);
            if let Some(record) = Record::new(body) {
                return Ok(record);
            }
        }
        if let Some(segment) = self.segment_of(location.segment) {
            let item = read_item(segment, offset, size)?;
            return match Record::new(item) {
                Some(record) if record.change().revision == revision => Ok(record),
                _ => Err(Fault::corrupt(
                    &segment.path,
                    offset,
                    format!("this is not the record of revision {revision:?}"),
                )),
            };
        }
        match self.find(revision)? {
            Some(record) => Ok(record),
            None => {
                Err(Fault::corrupt(&self.active.path, 0, format!("the record of revision {revision:?} is missing")))
            }
        }
    }

    /// The length of the encoded KeyValue in the record of `revision`, which was written at `location`. If the record
    /// is on disk, only its start is read, without verification. Corruption is detected when the whole record is read.
    pub(crate) fn kv_size(&self, location: Location, revision: Revision) -> Result<usize, Fault> {
        let (offset, size) = (offset_of(location), location.size_bytes as usize);
        if self.resident.from(location.segment, offset).is_none()
            && let Some(segment) = self.segment_of(location.segment)
        {
            let mut start = [0; CHANGE_START_BYTES_MAX];
            let start = &mut start[..size.min(CHANGE_START_BYTES_MAX)];
            let count = segment.file.read_at(offset, start).map_err(|error| Fault::disk(&segment.path, error))?;
            return match kv_start(&start[..count]) {
                Some(at) if at <= size => Ok(size - at),
                _ => Err(Fault::corrupt(&segment.path, offset, "invalid record header")),
            };
        }
        Ok(self.record(location, revision)?.kv().len())
    }

    /// The record of `revision`, or `None` if it is not in the log.
    pub(crate) fn find(&self, revision: Revision) -> Result<Option<Record>, Fault> {
        Ok(self.locate(revision)?.map(|(record, _)| record))
    }

    /// Starts a walk at or before `revision` that reads `read_bytes` at a time.
    pub(crate) fn walk_from(&self, revision: Revision, read_bytes: usize) -> Walk<F> {
        let before = |segment: &Segment<F>| segment.span.is_some_and(|(_, last)| last < revision);
        // A segment without records has no span, so the binary search can stop at it too early.
        let mut at = self.sealed.partition_point(|segment| before(segment));
        while at < self.sealed.len() && (self.sealed[at].span.is_none() || before(&self.sealed[at])) {
            at += 1;
        }
        Walk::new(self.clone(), at, revision, read_bytes)
    }

    /// Starts a walk in the segment at this position: at its start, or at a record at or before `revision`.
    pub(crate) fn walk_in(&self, segment: usize, revision: Revision, read_bytes: usize) -> Walk<F> {
        Walk::new(self.clone(), segment, revision, read_bytes)
    }

    /// The record of `revision` and the id of the segment that holds it.
    pub(crate) fn locate(&self, revision: Revision) -> Result<Option<(Record, u32)>, Fault> {
        let mut walk = self.walk_from(revision, LOOKUP_BYTES);
        let Some(found) = walk.next_from(revision)? else { return Ok(None) };
        let id = self.segment(found.segment).map_or(self.active.id, |segment| segment.id);
        Ok((found.record.change().revision == revision).then_some((found.record, id)))
    }
}

/// Reads and verifies one item.
fn read_item<F: DiskFile>(segment: &Segment<F>, offset: u64, size: usize) -> Result<Bytes, Fault> {
    let mut bytes = vec![0; size];
    let count = segment.file.read_at(offset, &mut bytes).map_err(|error| Fault::disk(&segment.path, error))?;
    let is_complete = count == size && size >= ITEM_HEADER_BYTES && item_size(&bytes) == Some(size);
    if !is_complete || Item::decode(&bytes, segment.salt, offset).is_none() {
        return Err(Fault::corrupt(&segment.path, offset, "record checksum mismatch (corrupt or misplaced data)"));
    }
    Ok(bytes.into())
}

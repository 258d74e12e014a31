//! Finds records in the revision log.
//!
//! A record is found by its [`Place`] in one read, or by its revision: the segment by the revisions it spans, the
//! nearest mark before it by the segment's index, and from there by walking. The second way is how history is followed
//! (every record names the revision of the one before it, never its place, because a sweep moves records), and how a
//! record is found whose segment was rewritten after its place was noted.
//!
//! Reading never changes anything, takes no lock, and trusts nothing: each item that comes from the disk is verified.

use bytes::Bytes;
use disk::DiskFile;

use super::item::{CHANGE_START_BYTES_MAX, ITEM_HEADER_BYTES, Item, item_size, kv_start};
use super::log::{Log, Record, offset_of};
use super::segment::Segment;
use super::walk::Walk;
use crate::fault::Fault;
use crate::keys::Place;
use crate::revision::Revision;

/// How much is read at once when one record is looked for by its revision.
const LOOK_BYTES: usize = 8 << 10;

impl<F: DiskFile> Log<F> {
    /// The record of `revision`, which was written at `place`.
    pub(crate) fn record(&self, place: Place, revision: Revision) -> Result<Record, Fault> {
        let (offset, size) = (offset_of(place), place.size_bytes as usize);
        if let Some(mut body) = self.resident.from(place.segment, offset) {
            body.truncate(size);
            if let Some(record) = Record::new(body) {
                return Ok(record);
            }
        }
        if let Some(segment) = self.segment_of(place.segment) {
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
            None => Err(Fault::corrupt(&self.active.path, 0, format!("the record of revision {revision:?} is gone"))),
        }
    }

    /// Length of the encoded KeyValue in the record of `revision`, which was written at `place`. Of a record on disk only
    /// the beginning is read, without its check: whoever reads the record finds out.
    pub(crate) fn kv_size(&self, place: Place, revision: Revision) -> Result<usize, Fault> {
        let (offset, size) = (offset_of(place), place.size_bytes as usize);
        if self.resident.from(place.segment, offset).is_none()
            && let Some(segment) = self.segment_of(place.segment)
        {
            let mut start = [0; CHANGE_START_BYTES_MAX];
            let start = &mut start[..size.min(CHANGE_START_BYTES_MAX)];
            let count = segment.file.read_at(offset, start).map_err(|error| Fault::disk(&segment.path, error))?;
            return match kv_start(&start[..count]) {
                Some(at) if at <= size => Ok(size - at),
                _ => Err(Fault::corrupt(&segment.path, offset, "a record does not begin as one")),
            };
        }
        Ok(self.record(place, revision)?.kv().len())
    }

    /// The record of `revision`; `None` when the log does not hold it (any more).
    pub(crate) fn find(&self, revision: Revision) -> Result<Option<Record>, Fault> {
        Ok(self.locate(revision)?.map(|(record, _)| record))
    }

    /// Walks over the log from a record that is not behind `revision`, reading so many bytes at once.
    pub(crate) fn walk_from(&self, revision: Revision, read_bytes: usize) -> Walk<F> {
        let before = |segment: &Segment<F>| segment.span.is_some_and(|(_, last)| last < revision);
        // A segment without records spans nothing; only the active one and a fresh one before it can be so.
        let mut at = self.sealed.partition_point(|segment| before(segment));
        while at < self.sealed.len() && self.sealed[at].span.is_none() {
            at += 1;
        }
        Walk::new(self.clone(), at, revision, read_bytes)
    }

    /// Walks over the log from the beginning of the segment at this position, or a record in it not behind `revision`.
    pub(crate) fn walk_in(&self, segment: usize, revision: Revision, read_bytes: usize) -> Walk<F> {
        Walk::new(self.clone(), segment, revision, read_bytes)
    }

    /// The record of `revision` and the id of the segment that holds it.
    pub(crate) fn locate(&self, revision: Revision) -> Result<Option<(Record, u32)>, Fault> {
        let mut walk = self.walk_from(revision, LOOK_BYTES);
        let Some(found) = walk.next_from(revision)? else { return Ok(None) };
        let id = self.segment(found.segment).map_or(self.active.id, |segment| segment.id);
        Ok((found.record.change().revision == revision).then_some((found.record, id)))
    }
}

/// Reads and verifies one item.
fn read_item<F: DiskFile>(segment: &Segment<F>, offset: u64, size: usize) -> Result<Bytes, Fault> {
    let mut bytes = vec![0; size];
    let count = segment.file.read_at(offset, &mut bytes).map_err(|error| Fault::disk(&segment.path, error))?;
    let whole = count == size && size >= ITEM_HEADER_BYTES && item_size(&bytes) == Some(size);
    if !whole || Item::decode(&bytes, segment.salt, offset).is_none() {
        return Err(Fault::corrupt(&segment.path, offset, "a record does not match its check, or belongs elsewhere"));
    }
    Ok(bytes.into())
}

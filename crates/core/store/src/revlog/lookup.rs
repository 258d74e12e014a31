//! Finds and reads records of the revision log.
//!
//! A record is read at its [`Location`]. If a sweep has moved it, the index has the new one under its revision.
//!
//! Reading changes nothing and takes no lock. Each item read from disk is verified.

use disk::DiskFile;

use super::item::kv_start;
use super::log::{Log, Record, location_of, offset_of};
use super::page::IndexEntry;
use super::segment::{Segment, position_of};
use crate::fault::Fault;
use crate::keys::Location;
use crate::revision::Revision;

/// A record and its place in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    pub(crate) entry: IndexEntry,
    /// The position of its segment in the log, and the id of that segment.
    pub(crate) segment: usize,
    pub(crate) id: u32,
    /// The number of records before it in the segment.
    pub(crate) number: usize,
}

impl Found {
    /// The location, which does not say whether the key has a lease.
    pub(crate) fn location(&self) -> Location {
        location_of(self.id, self.entry.offset.into(), self.entry.size as usize, false)
    }
}

impl<F: DiskFile> Log<F> {
    /// The only segment that can hold `revision`, and its position.
    pub(crate) fn segment_of(&self, revision: Revision) -> (&Segment<F>, usize) {
        let at = position_of(&self.sealed, revision);
        (self.sealed.get(at).map_or(&self.active, AsRef::as_ref), at)
    }

    /// Finds the record of `revision` without reading it. `None` if it is not in the log.
    pub(crate) fn find(&self, revision: Revision) -> Option<Found> {
        let (segment, at) = self.segment_of(revision);
        let (entry, number) = segment.index.find(revision)?;
        Some(Found { entry, segment: at, id: segment.id, number })
    }

    /// Like [`Log::find`], for a record that must exist.
    pub(crate) fn require(&self, revision: Revision) -> Result<Found, Fault> {
        let missing = || format!("the record of revision {revision:?} is missing");
        self.find(revision).ok_or_else(|| Fault::corrupt(&self.segment_of(revision).0.path, 0, missing()))
    }

    /// The newest change of a key at or before main revision `at`, given a change of that key that is not older. `at`
    /// must not be below the compacted revision. A change that a sweep has removed is then a deletion, and gives `None`.
    pub(crate) fn newest_at(&self, later: Revision, at: i64) -> Option<Found> {
        let mut found = self.find(later)?;
        while found.entry.revision.main > at {
            let IndexEntry { skip, previous, .. } = found.entry;
            found = self.find(skip.target.filter(|target| target.main > at).or(previous)?)?;
        }
        Some(found)
    }

    /// The segment and the offset of the record of `revision`, which was written at `location`.
    fn resolve(&self, location: Location, revision: Revision) -> Result<(&Segment<F>, u64), Fault> {
        let (segment, _) = self.segment_of(revision);
        let has_moved = segment.id != location.segment;
        Ok((segment, if has_moved { self.require(revision)?.entry.offset.into() } else { offset_of(location) }))
    }

    /// The record of `revision`, which was written at `location`.
    pub(crate) fn record(&self, location: Location, revision: Revision) -> Result<Record, Fault> {
        let size = location.size_bytes as usize;
        if let Some((body, start)) = self.resident.find(location.segment, offset_of(location), size) {
            return Ok(Record::new(body.slice(start..start + size)));
        }
        let (segment, offset) = self.resolve(location, revision)?;
        let mut item = vec![0; size];
        segment.read(offset, &mut item)?;
        segment.verify(offset, &item, revision)?;
        Ok(Record::new(item.into()))
    }

    /// Appends the encoded KeyValue of that record to `out`, after what `prefix` writes for its length. It is read
    /// directly into `out`, which is left in an unspecified state after an error.
    pub(crate) fn append_kv(
        &self,
        location: Location,
        revision: Revision,
        out: &mut Vec<u8>,
        prefix: impl Fn(usize, &mut Vec<u8>),
    ) -> Result<(), Fault> {
        let size = location.size_bytes as usize;
        if let Some((body, start)) = self.resident.find(location.segment, offset_of(location), size) {
            let item = &body[start..start + size];
            let kv = &item[kv_start(item).expect("a record is a key change")..];
            prefix(kv.len(), out);
            out.extend_from_slice(kv);
            return Ok(());
        }
        let (segment, offset) = self.resolve(location, revision)?;
        let start = out.len();
        out.resize(start + size, 0);
        segment.read(offset, &mut out[start..])?;
        let skipped = segment.verify(offset, &out[start..], revision)?;
        // The prefix replaces the header of the item, which is longer.
        prefix(size - skipped, out);
        let prefix_bytes = out.len() - start - size;
        out.copy_within(start + size.., start);
        out.copy_within(start + skipped..start + size, start + prefix_bytes);
        out.truncate(start + prefix_bytes + size - skipped);
        Ok(())
    }
}

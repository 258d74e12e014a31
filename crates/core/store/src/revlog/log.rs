//! The read side of the revision log: its segments, and the newest bodies in memory.

use std::sync::Arc;

use bytes::Bytes;
use disk::DiskFile;

use super::item::{Change, Item};
use super::resident::Resident;
use super::segment::Segment;
use crate::keys::Location;

/// Set in [`Location::offset`] if the record attaches its key to a lease. This saves a read for keys without a lease.
/// Offsets are below 4 GiB.
const LEASED: u64 = 1 << 32;

/// The location of an item; `leased` when it attaches its key to a lease.
pub(crate) fn location_of(segment: u32, offset: u64, size: usize, leased: bool) -> Location {
    assert!(offset < LEASED, "a segment is shorter than 4 GiB");
    let offset = if leased { offset | LEASED } else { offset };
    Location { segment, offset, size_bytes: size as u32 }
}

/// Whether the record at `location` attaches its key to a lease.
pub(crate) fn is_leased(location: Location) -> bool {
    location.offset & LEASED != 0
}

/// Where the record at `location` begins in its segment.
pub(crate) fn offset_of(location: Location) -> u64 {
    location.offset & !LEASED
}

/// A verified item that holds a key change.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    item: Bytes,
}

impl Record {
    /// `item` must be a verified key change.
    pub(crate) fn new(item: Bytes) -> Option<Record> {
        let record = Record { item };
        record.decode().is_some().then_some(record)
    }

    fn decode(&self) -> Option<Change<'_>> {
        Item::decode_unchecked(&self.item)?.change()
    }

    pub(crate) fn change(&self) -> Change<'_> {
        match self.decode() {
            Some(change) => change,
            None => unreachable!("a record is validated on construction"),
        }
    }

    /// The encoded KeyValue, sharing the record's memory.
    pub(crate) fn kv(&self) -> Bytes {
        self.item.slice(self.change().kv_start..)
    }

    /// Converts `part`, a slice of this record, to `Bytes` without copying.
    pub(crate) fn share(&self, part: &[u8]) -> Bytes {
        if part.is_empty() { Bytes::new() } else { self.item.slice_ref(part) }
    }

    /// The item as it was written.
    pub(crate) fn item(&self) -> &[u8] {
        &self.item
    }

    /// Bytes of the whole item.
    pub(crate) fn size_bytes(&self) -> usize {
        self.item.len()
    }
}

/// The readable state of the log. Cloning is cheap, and later changes do not affect a clone.
#[derive(Debug)]
pub(crate) struct Log<F> {
    /// Segments that are no longer written to, in the order of their revisions.
    pub(crate) sealed: Arc<Vec<Arc<Segment<F>>>>,
    /// The segment being written.
    pub(crate) active: Segment<F>,
    pub(crate) resident: Resident,
}

impl<F> Clone for Log<F> {
    fn clone(&self) -> Log<F> {
        Log { sealed: self.sealed.clone(), active: self.active.clone(), resident: self.resident.clone() }
    }
}

impl<F: DiskFile> Log<F> {
    /// The segment at this position, in revision order.
    pub(crate) fn segment(&self, at: usize) -> Option<&Segment<F>> {
        if at == self.sealed.len() { Some(&self.active) } else { self.sealed.get(at).map(Arc::as_ref) }
    }

    /// How many segments there are.
    pub(crate) fn segments(&self) -> usize {
        self.sealed.len() + 1
    }

    pub(crate) fn segment_of(&self, id: u32) -> Option<&Segment<F>> {
        if self.active.id == id {
            return Some(&self.active);
        }
        // Search the newest first, because most reads are of recent records.
        self.sealed.iter().rev().find(|segment| segment.id == id).map(Arc::as_ref)
    }
}

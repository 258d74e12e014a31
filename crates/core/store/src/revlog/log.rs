//! The read side of the revision log: its segments, and the newest bodies in memory.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::item::{Change, Item, kv_start};
use super::page::IndexEntry;
use super::resident::Resident;
use super::segment::Segment;
use super::skip::Skip;
use crate::keys::Location;
use crate::revision::Revision;

/// Set in [`Location::offset`] if the record attaches its key to a lease. Offsets are below 4 GiB.
const LEASED: u64 = 1 << 32;

/// The location of an item. It does not say whether the item attaches its key to a lease.
pub(crate) fn location_of(segment: u32, offset: u64, size: usize) -> Location {
    assert!(offset < LEASED, "a segment is shorter than 4 GiB");
    Location { segment, offset, size_bytes: size as u32 }
}

impl Location {
    /// Marks the record if it attaches its key to a lease.
    pub(crate) fn leased_if(self, is_leased: bool) -> Location {
        if is_leased { Location { offset: self.offset | LEASED, ..self } } else { self }
    }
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
    /// `item` is a key change that was verified, or never left this process.
    pub(crate) fn new(item: Bytes) -> Record {
        Record { item }
    }

    pub(crate) fn change(&self) -> Change<'_> {
        Item::decode_unchecked(&self.item).and_then(|item| item.change()).expect("a record is a key change")
    }

    /// The encoded KeyValue, sharing the record's memory.
    pub(crate) fn kv(mut self) -> Bytes {
        self.item.advance(kv_start(&self.item).expect("a record is a key change"));
        self.item
    }

    /// The item as it was written.
    pub(crate) fn item(&self) -> &[u8] {
        &self.item
    }
}

/// The readable state of the log. Cloning is cheap, and later changes do not affect a clone.
#[derive(Debug, Clone)]
pub(crate) struct Log {
    /// Segments that are no longer written to, in the order of their revisions.
    pub(crate) sealed: Arc<Vec<Arc<Segment>>>,
    /// The segment being written.
    pub(crate) active: Segment,
    pub(crate) resident: Resident,
}

impl Log {
    /// The segment at this position, in revision order.
    pub(crate) fn segment(&self, at: usize) -> Option<&Segment> {
        if at == self.sealed.len() { Some(&self.active) } else { self.sealed.get(at).map(Arc::as_ref) }
    }

    /// How many segments there are.
    pub(crate) fn segments(&self) -> usize {
        self.sealed.len() + 1
    }

    /// All segments, in revision order.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Segment> {
        self.sealed.iter().map(Arc::as_ref).chain([&self.active])
    }

    /// The hash chain contribution of the records in the log.
    pub(crate) fn sum(&self) -> u64 {
        self.all().map(|segment| segment.summary.sum).fold(0, u64::wrapping_add)
    }

    /// A log of one segment.
    pub(crate) fn new(active: Segment) -> Log {
        Log { sealed: Arc::default(), active, resident: Resident::default() }
    }

    /// The log `earlier`, if any, continued in `next`.
    pub(crate) fn continued(earlier: Option<Log>, next: Segment) -> Log {
        let Some(mut log) = earlier else { return Log::new(next) };
        log.continue_in(next);
        log
    }

    /// Seals the active segment, and continues with `next`.
    pub(crate) fn continue_in(&mut self, mut next: Segment) {
        next.summary.end = next.summary.end.max(self.active.summary.end);
        let sealed = std::mem::replace(&mut self.active, next);
        Arc::make_mut(&mut self.sealed).push(Arc::new(sealed));
    }

    /// Indexes the next record of the active segment, with a new skip pointer.
    pub(crate) fn push(&mut self, revision: Revision, tombstone: bool, previous: Option<Revision>, location: Location) {
        let skip = Skip::after(previous, |earlier| Some(self.find(earlier)?.entry.skip));
        let (offset, size) = (offset_of(location) as u32, location.size_bytes);
        self.active.push(&IndexEntry { revision, tombstone, offset, size, previous, skip });
    }
}

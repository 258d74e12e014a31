//! The frame body being built: the changes of a batch of entries, in order.
//!
//! Many bodies share one large buffer, so a small batch needs no allocation. The offset of the frame is known from the
//! start. A record therefore has its location before it is written, and later entries of the batch can read it from
//! here.
//!
//! One entry can change every key. When the body is full, it is therefore written at once, and the revision continues
//! in another frame. These frames are valid only together. Memory never holds more than one of them.

use bytes::{Bytes, BytesMut};
use disk::segment::FRAME_HEADER_BYTES;

use crate::chain;
use crate::event::{Event, EventKind, Events};
use crate::keys::Location;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::revlog::item::{ItemKind, PRELUDE_BYTES, Prelude, bind_items, encode_change, encode_item};
use crate::revlog::log::{Log, Record, location_of, offset_of};

/// A frame is full with this many key changes. In memory, each takes several times the bytes of a short record.
const FRAME_CHANGES_MAX: usize = 1 << 14;

/// A key change that has been encoded into the body.
#[derive(Clone, Copy, Debug)]
struct Written {
    tombstone: bool,
    created: bool,
    revision: Revision,
    previous: Option<Revision>,
    /// Where the item begins in the body.
    start: usize,
    /// The start and end offsets of its KeyValue.
    kv_start: usize,
    end: usize,
    key_bytes: usize,
}

/// The encoded changes of a batch of entries.
#[derive(Debug)]
pub(crate) struct Batch {
    body: BytesMut,
    /// Where the body will begin in the segment.
    offset: u64,
    segment: u32,
    salt: u32,
    /// The size at which the body is full.
    frame_bytes: usize,
    /// The key changes in the body.
    changes: Vec<Written>,
    /// The revision that has continued in another frame. It is the last of the batch.
    large_revision: Option<i64>,
    /// The events of the other revisions in the finished frames.
    events: Vec<Events>,
    /// The contribution of all changes to the hash chain.
    sum: u64,
    /// The size of the items with users and roles.
    auth_bytes: u64,
}

/// What happens to a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyChange {
    Put,
    Delete,
}

impl Batch {
    /// Begins a body in `body`, which is empty, to be written at `offset` of a segment with this number and salt. It is
    /// full when it has `frame_bytes`.
    pub(crate) fn new(mut body: BytesMut, (segment, salt): (u32, u32), offset: u64, frame_bytes: usize) -> Batch {
        assert!(body.is_empty());
        body.resize(PRELUDE_BYTES, 0);

        Batch {
            body,
            offset,
            segment,
            salt,
            frame_bytes,
            changes: Vec::new(),
            large_revision: None,
            events: Vec::new(),
            sum: 0,
            auth_bytes: 0,
        }
    }

    /// Whether the batch has filled a frame. No further entry may be added then.
    pub(crate) fn is_full(&self) -> bool {
        self.large_revision.is_some() || self.is_frame_full()
    }

    /// Whether the next key change needs another frame.
    pub(crate) fn is_frame_full(&self) -> bool {
        self.body.len() >= self.frame_bytes || self.changes.len() >= FRAME_CHANGES_MAX
    }

    /// Adds a key change and returns its location.
    pub(crate) fn change(
        &mut self,
        change: KeyChange,
        revision: Revision,
        previous: Option<Revision>,
        kv: &KeyValueRef<'_>,
    ) -> Location {
        let tombstone = change == KeyChange::Delete;
        let (start, size, kv_start) = encode_change(&mut self.body, tombstone, revision, previous, kv);
        self.sum = self.sum.wrapping_add(chain::change(tombstone, revision, &self.body[kv_start..]));

        let created = kv.version == 1;
        let key_bytes = kv.key.len();
        let end = start + size;
        self.changes.push(Written { tombstone, created, revision, previous, start, kv_start, end, key_bytes });
        location_of(self.segment, self.offset + start as u64, size).leased_if(kv.lease != 0)
    }

    /// Adds an item that is not a key change, even to a full body. A checkpoint has all such state in one frame too.
    pub(crate) fn item(&mut self, kind: ItemKind, body: impl FnOnce(&mut BytesMut)) {
        let (_, size) = encode_item(&mut self.body, kind, body);
        if kind == ItemKind::Auth {
            self.auth_bytes += size as u64;
        }
    }

    /// The size of the items with users and roles so far.
    pub(crate) fn auth_bytes(&self) -> u64 {
        self.auth_bytes
    }

    /// The record at `location`, if it is in the body. It is copied, because the buffer is still growing.
    pub(crate) fn record(&self, location: Location) -> Option<Record> {
        if location.segment != self.segment {
            return None;
        }

        let start = offset_of(location).checked_sub(self.offset)? as usize;
        let item = self.body.get(start..start + location.size_bytes as usize)?;
        Some(Record::new(Bytes::copy_from_slice(item)))
    }

    /// The change of `revision`, if it is in the body: its location unless it is a deletion, and its predecessor.
    pub(crate) fn find(&self, revision: Revision) -> Option<(Option<Location>, Option<Revision>)> {
        let change = &self.changes[self.changes.binary_search_by_key(&revision, |change| change.revision).ok()?];
        Some(((!change.tombstone).then(|| self.location(change)), change.previous))
    }

    /// Does not say whether the key has a lease.
    fn location(&self, change: &Written) -> Location {
        location_of(self.segment, self.offset + change.start as u64, change.end - change.start)
    }

    /// The contribution of the changes so far to the hash chain.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Bytes of the body so far.
    pub(crate) fn size_bytes(&self) -> usize {
        self.body.len()
    }

    /// The number of key changes in the body.
    pub(crate) fn changes(&self) -> usize {
        self.changes.len()
    }

    /// Where the body will begin in the segment.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Adds the key changes of the body to the index of `log`.
    pub(crate) fn index(&self, log: &mut Log) {
        for change in &self.changes {
            log.push(change.revision, change.tombstone, change.previous, self.location(change));
        }
    }

    /// Finishes the body, and takes it. `prelude` is the store's position after the whole batch.
    pub(crate) fn seal(&mut self, prelude: Prelude) -> Bytes {
        let encoded = prelude.encode(self.body.len());
        self.body[..PRELUDE_BYTES].copy_from_slice(&encoded);
        bind_items(&mut self.body, self.salt, self.offset);
        self.body.split().freeze()
    }

    /// Begins the body after the `sealed` one, for the further changes of `revision`.
    pub(crate) fn continue_after(&mut self, sealed: Bytes, revision: i64) {
        self.large_revision = Some(revision);
        self.add_events(&sealed);
        self.changes.clear();
        self.offset += sealed.len() as u64 + FRAME_HEADER_BYTES;

        // The buffer is reused unless events refer to it.
        drop(sealed);
        self.body.resize(PRELUDE_BYTES, 0);
    }

    /// Returns the events of the batch, given its last body, and the unused buffer.
    pub(crate) fn finish(mut self, sealed: &Bytes) -> (Vec<Events>, BytesMut) {
        self.add_events(sealed);
        self.events.extend(self.large_revision.map(Events::large));
        (self.events, self.body)
    }

    fn add_events(&mut self, sealed: &Bytes) {
        let revisions = self.changes.chunk_by(|left, right| left.revision.main == right.revision.main);
        let small = revisions.filter(|changes| Some(changes[0].revision.main) != self.large_revision);
        self.events.extend(small.map(|changes| Events {
            revision: changes[0].revision.main,
            events: changes.iter().map(|change| change.event(sealed)).collect(),
        }));
    }
}

impl Written {
    fn event(&self, body: &Bytes) -> Event {
        let kv = body.slice(self.kv_start..self.end);
        Event {
            kind: if self.tombstone { EventKind::Delete } else { EventKind::Put },
            key: key_of(&kv, self.key_bytes),
            kv,
            sub: self.revision.sub,
            created: self.created,
            previous: if self.created { None } else { self.previous },
        }
    }
}

/// The key of an encoded KeyValue. It is the first field: one tag byte, the length, the key.
pub(crate) fn key_of(kv: &Bytes, key_bytes: usize) -> Bytes {
    if key_bytes == 0 {
        return Bytes::new();
    }
    let start = 1 + prost::length_delimiter_len(key_bytes);
    kv.slice(start..start + key_bytes)
}

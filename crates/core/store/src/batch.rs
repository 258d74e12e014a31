//! The frame body being built: the changes of a batch of entries, in order.
//!
//! Many bodies share one large buffer, so a small batch needs no allocation. The offset of the frame is known from the
//! start. A record therefore has its location before it is written, and later entries of the batch can read it from
//! here.
//!
//! One entry can change every key. When a body is full, the changes continue in the body of another frame. These frames
//! are valid only together, and [`Bodies`] holds them in order.

use bytes::{Bytes, BytesMut};
use disk::segment::FRAME_HEADER_BYTES;

use crate::chain;
use crate::event::{Event, EventKind, Events};
use crate::keys::Location;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::revlog::item::{ItemKind, PRELUDE_BYTES, Prelude, bind_items, encode_change, encode_item};
use crate::revlog::log::{Log, Record, location_of, offset_of};

/// A key change that has been encoded into a body.
#[derive(Clone, Copy, Debug)]
struct Written {
    tombstone: bool,
    created: bool,
    revision: Revision,
    previous: Option<Revision>,
    /// Which of the bodies holds it.
    body: u32,
    /// Where the item begins in the body.
    start: usize,
    /// The start and end offsets of its KeyValue.
    kv_start: usize,
    end: usize,
    key_bytes: usize,
}

/// A body, and where it will begin in the segment.
#[derive(Debug)]
struct Body {
    offset: u64,
    bytes: BytesMut,
}

/// The encoded changes of a batch of entries.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The bodies that have reached `frame_bytes`.
    full: Vec<Body>,
    /// The body being filled.
    last: Body,
    segment: u32,
    salt: u32,
    /// The size at which a body is full.
    frame_bytes: usize,
    changes: Vec<Written>,
    /// The contribution of the changes to the hash chain.
    sum: u64,
    /// The size of the items with users and roles.
    auth_bytes: u64,
}

/// The bodies of a batch, in write order. There is at least one.
#[derive(Debug)]
pub(crate) struct Bodies {
    full: Vec<Bytes>,
    last: Bytes,
}

impl Bodies {
    /// The number of bodies.
    pub(crate) fn len(&self) -> usize {
        self.full.len() + 1
    }

    /// The body with this index.
    pub(crate) fn get(&self, number: usize) -> &Bytes {
        self.full.get(number).unwrap_or(&self.last)
    }

    /// The total size.
    pub(crate) fn size_bytes(&self) -> u64 {
        (0..self.len()).map(|number| self.get(number).len() as u64).sum()
    }
}

/// What happens to a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyChange {
    Put,
    Delete,
}

impl Batch {
    /// Begins a body in `buffer`, which is empty, to be written at `offset` of a segment with this number and salt. It is
    /// full when it has `frame_bytes`.
    pub(crate) fn new(mut buffer: BytesMut, (segment, salt): (u32, u32), offset: u64, frame_bytes: usize) -> Batch {
        assert!(buffer.is_empty());
        buffer.resize(PRELUDE_BYTES, 0);
        let last = Body { offset, bytes: buffer };
        Batch { full: Vec::new(), last, segment, salt, frame_bytes, changes: Vec::new(), sum: 0, auth_bytes: 0 }
    }

    /// Whether the batch fills at least one frame.
    pub(crate) fn is_full(&self) -> bool {
        !self.full.is_empty() || self.last.bytes.len() >= self.frame_bytes
    }

    /// The body for the next item. Starts a new one if the last is full.
    fn body(&mut self) -> &mut BytesMut {
        if self.last.bytes.len() >= self.frame_bytes {
            let offset = self.last.offset + self.last.bytes.len() as u64 + FRAME_HEADER_BYTES;
            let mut bytes = BytesMut::with_capacity(self.frame_bytes);
            bytes.resize(PRELUDE_BYTES, 0);
            let full = std::mem::replace(&mut self.last, Body { offset, bytes });
            self.full.push(full);
        }
        &mut self.last.bytes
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
        let bytes = self.body();
        let (start, size, kv_start) = encode_change(bytes, tombstone, revision, previous, kv);
        let added = chain::change(tombstone, revision, &bytes[kv_start..]);
        let (body, end) = (self.full.len() as u32, start + size);
        let (created, key_bytes) = (kv.version == 1, kv.key.len());
        self.sum = self.sum.wrapping_add(added);
        self.changes.push(Written { tombstone, created, revision, previous, body, start, kv_start, end, key_bytes });
        location_of(self.segment, self.last.offset + start as u64, size).leased_if(kv.lease != 0)
    }

    /// Adds an item that is not a key change.
    pub(crate) fn item(&mut self, kind: ItemKind, body: impl FnOnce(&mut BytesMut)) {
        let bytes = self.body();
        let start = bytes.len();
        encode_item(bytes, kind, body);
        if kind == ItemKind::Auth {
            self.auth_bytes += (self.last.bytes.len() - start) as u64;
        }
    }

    /// The size of the items with users and roles so far.
    pub(crate) fn auth_bytes(&self) -> u64 {
        self.auth_bytes
    }

    /// The body with this number.
    fn numbered(&self, number: usize) -> &Body {
        self.full.get(number).unwrap_or(&self.last)
    }

    /// The record at `location`, if it is in this batch. It is copied, because the buffer is still growing.
    pub(crate) fn record(&self, location: Location) -> Option<Record> {
        if location.segment != self.segment {
            return None;
        }
        let offset = offset_of(location);
        let body = match offset >= self.last.offset {
            true => &self.last,
            false => &self.full[self.full.partition_point(|body| body.offset <= offset).checked_sub(1)?],
        };
        let start = (offset - body.offset) as usize;
        let item = body.bytes.get(start..start + location.size_bytes as usize)?;
        Some(Record::new(Bytes::copy_from_slice(item)))
    }

    /// The change of `revision`, if it is in this batch: its location unless it is a deletion, and its predecessor.
    pub(crate) fn find(&self, revision: Revision) -> Option<(Option<Location>, Option<Revision>)> {
        let change = &self.changes[self.changes.binary_search_by_key(&revision, |change| change.revision).ok()?];
        Some(((!change.tombstone).then(|| self.location(change)), change.previous))
    }

    /// Does not say whether the key has a lease.
    fn location(&self, change: &Written) -> Location {
        let offset = self.offset(change.body as usize) + change.start as u64;
        location_of(self.segment, offset, change.end - change.start)
    }

    /// The contribution of the changes so far to the hash chain.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Bytes of all bodies so far.
    pub(crate) fn size_bytes(&self) -> usize {
        self.full.iter().map(|body| body.bytes.len()).sum::<usize>() + self.last.bytes.len()
    }

    /// The number of key changes.
    pub(crate) fn changes(&self) -> usize {
        self.changes.len()
    }

    /// Where the body with this number will begin in the segment.
    pub(crate) fn offset(&self, number: usize) -> u64 {
        self.numbered(number).offset
    }

    /// Adds the key changes to the index of `log`.
    pub(crate) fn index(&self, log: &mut Log) {
        for change in &self.changes {
            log.push(change.revision, change.tombstone, change.previous, self.location(change));
        }
    }

    /// Finishes the bodies. Each gets `prelude`, the store's position after the batch. Returns them and the unused
    /// buffer.
    pub(crate) fn seal(&mut self, prelude: Prelude) -> (Bodies, BytesMut) {
        let salt = self.salt;
        let end = |body: &mut Body| {
            let encoded = prelude.encode(body.bytes.len());
            body.bytes[..PRELUDE_BYTES].copy_from_slice(&encoded);
            bind_items(&mut body.bytes, salt, body.offset);
            std::mem::take(&mut body.bytes)
        };
        let full = self.full.iter_mut().map(|body| end(body).freeze()).collect();
        let mut rest = end(&mut self.last);
        let last = rest.split().freeze();
        (Bodies { full, last }, rest)
    }

    /// Builds the events of the batch from its sealed bodies.
    pub(crate) fn events(&self, bodies: &Bodies) -> Vec<Events> {
        self.changes
            .chunk_by(|left, right| left.revision.main == right.revision.main)
            .map(|changes| Events {
                revision: changes[0].revision.main,
                events: changes.iter().map(|change| change.event(bodies.get(change.body as usize))).collect(),
            })
            .collect()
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
            previous: self.previous.filter(|_| !self.created),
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

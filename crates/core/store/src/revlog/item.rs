//! The encoding of the items of the revision log. Does no I/O.
//!
//! A frame's body is a prelude and items; an item is a change of a key or of anything else that is replicated.
//!
//! ```text
//!   body     ┌──────┬─────────┬──────┬──────────┬───────────┬──────┬──────┬─ ─
//!            │ size │ applied │ term │ revision │ compacted │ item │ item │ …   u32 LE, four u64 LE, then items to the end;
//!            └──────┴─────────┴──────┴──────────┴───────────┴──────┴──────┴─ ─  size is of the whole body
//!   item     ┌──────────┬──────────────────┬──────┐
//!            │ checksum │ size ·16 + kind  │ body │                         u32 LE, u32 LE; size is of the whole item,
//!            └──────────┴──────────────────┴──────┘                         checksum: CRC-32C of all that follows it,
//!                                                                           bound to the item's location
//!   change   ┌─────┬──────────┬────────────────┬───────────────────────┐
//!   of a key │ sub │ previous │ [previous sub] │ encoded KeyValue      │    varints; previous is 0, or 1 + how far back
//!            └─────┴──────────┴────────────────┴───────────────────────┘    the main revision of the previous change is
//! ```
//!
//! The KeyValue of a put is in wire format, with all fields. That of a deletion has key and mod_revision, like a delete
//! event. Each item has a checksum in addition to the frame's, so that one record can be verified without its frame.
//! The checksum is valid only at one offset of one segment, which detects misdirected reads of otherwise intact data.
//! Items are bound to their locations when their body is sealed.

use bytes::{BufMut, BytesMut};
use prost::encoding::encoded_len_varint;

use crate::ids::{Index, Term};
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;

/// Bytes of an item before its body.
pub(crate) const ITEM_HEADER_BYTES: usize = 8;

/// The longest item, in bytes.
pub(crate) const ITEM_BYTES_MAX: usize = (1 << 28) - 1;

/// The type of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ItemKind {
    /// A key was put.
    Put = 1,
    /// A key was deleted.
    Delete = 2,
    /// A lease was granted or checkpointed: id, ttl, remaining.
    Lease = 3,
    /// A lease was revoked: id.
    LeaseRevoked = 4,
    /// The whole roster, because something in it changed.
    Roster = 5,
    /// All active alarms, because one changed.
    Alarms = 6,
    /// In a rewritten segment: the final checksum of the segments that it replaces.
    Origin = 7,
    /// In a checkpoint: the first valid segment. Older ones were replaced by a snapshot.
    Base = 8,
    /// The hash chain contribution of the records that a sweep has dropped from this segment.
    Dropped = 9,
    /// Where the hash chain starts: version, base, offset.
    Chain = 10,
    /// A change of a user, of a role, or of the auth status.
    Auth = 11,
}

impl ItemKind {
    fn from_number(number: u32) -> Option<ItemKind> {
        use ItemKind::*;
        let kinds = [Put, Delete, Lease, LeaseRevoked, Roster, Alarms, Origin, Base, Dropped, Chain, Auth];
        kinds.get(number.checked_sub(1)? as usize).copied()
    }

    pub(crate) fn is_key_change(self) -> bool {
        matches!(self, ItemKind::Put | ItemKind::Delete)
    }
}

/// The start of every frame body: the store's position after the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Prelude {
    pub(crate) applied: Index,
    pub(crate) term: Term,
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
}

/// Bytes of a prelude.
pub(crate) const PRELUDE_BYTES: usize = 36;

impl Prelude {
    /// Encodes the prelude. `body_bytes` is the size of the body, including the prelude.
    pub(crate) fn encode(&self, body_bytes: usize) -> [u8; PRELUDE_BYTES] {
        let mut out = [0; PRELUDE_BYTES];
        let numbers = [self.applied.0, self.term.0, self.revision as u64, self.compacted as u64];
        out[..4].copy_from_slice(&(body_bytes as u32).to_le_bytes());
        for (slot, number) in out[4..].as_chunks_mut().0.iter_mut().zip(numbers) {
            *slot = number.to_le_bytes();
        }
        out
    }

    /// Decodes the prelude at the start of `bytes`, and the size of its body.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Prelude, usize)> {
        let bytes: &[u8; PRELUDE_BYTES] = bytes.first_chunk()?;
        let size = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let mut numbers = [0; 4];
        for (number, slot) in numbers.iter_mut().zip(bytes[4..].as_chunks().0) {
            *number = u64::from_le_bytes(*slot);
        }
        let [applied, term, revision, compacted] = numbers;
        let prelude = Prelude {
            applied: Index(applied),
            term: Term(term),
            revision: revision as i64,
            compacted: compacted as i64,
        };
        (size >= PRELUDE_BYTES).then_some((prelude, size))
    }
}

/// One item, borrowed from the bytes it was read from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item<'a> {
    pub(crate) kind: ItemKind,
    /// Bytes of the whole item.
    pub(crate) size: usize,
    pub(crate) body: &'a [u8],
}

/// The size stored in the item header at the start of `bytes`. `None` if the header is incomplete or invalid.
pub(crate) fn item_size(bytes: &[u8]) -> Option<usize> {
    let word = u32::from_le_bytes(*bytes.get(4..)?.first_chunk()?);
    let size = (word >> 4) as usize;
    (size >= ITEM_HEADER_BYTES).then_some(size)
}

/// The value that binds a checksum to a location. It is unique for each offset within a segment.
fn location_mask(salt: u32, offset: u64) -> u32 {
    salt ^ (offset as u32).wrapping_mul(0x9e37_79b1)
}

/// Binds the checksums in a body to their locations, given the segment's salt and the body's offset. Call it only once.
pub(crate) fn bind_items(body: &mut [u8], salt: u32, offset: u64) {
    let mut at = PRELUDE_BYTES;
    while at < body.len() {
        let Some(size) = item_size(&body[at..]) else { unreachable!("an encoded body consists of valid items") };
        for (byte, number) in body[at..at + 4].iter_mut().zip(location_mask(salt, offset + at as u64).to_le_bytes()) {
            *byte ^= number;
        }
        at += size;
    }
}

/// Recomputes an item's checksum without a location, so that the item can be moved.
pub(crate) fn unbind_item(item: &mut [u8]) {
    let checksum = crc32c::crc32c(&item[4..]);
    item[..4].copy_from_slice(&checksum.to_le_bytes());
}

impl<'a> Item<'a> {
    /// The item at the beginning of `bytes`, which were read at `offset` of the segment with this salt. `None` when it is
    /// truncated, of an unknown kind, fails its checksum, or belongs at another location.
    pub(crate) fn decode(bytes: &'a [u8], salt: u32, offset: u64) -> Option<Item<'a>> {
        let item = Item::decode_unchecked(bytes)?;
        let checksum = u32::from_le_bytes(*bytes.first_chunk()?) ^ location_mask(salt, offset);
        (checksum == crc32c::crc32c(&bytes[4..item.size])).then_some(item)
    }

    /// Like `decode`, without verification. For bytes that are already verified or never left this process.
    pub(crate) fn decode_unchecked(bytes: &'a [u8]) -> Option<Item<'a>> {
        let size = item_size(bytes)?;
        let word = u32::from_le_bytes(*bytes.get(4..)?.first_chunk()?);
        let kind = ItemKind::from_number(word & 15)?;
        Some(Item { kind, size, body: bytes.get(ITEM_HEADER_BYTES..size)? })
    }

    /// Decodes the item as a key change.
    pub(crate) fn change(&self) -> Option<Change<'a>> {
        if !self.kind.is_key_change() {
            return None;
        }
        let mut rest = self.body;
        let sub = u32::try_from(take_varint(&mut rest)?).ok()?;
        let back = take_varint(&mut rest)?;
        let previous_sub = if back > 0 { u32::try_from(take_varint(&mut rest)?).ok()? } else { 0 };
        let pair = KeyValueRef::decode(rest).ok()?;
        let main = pair.mod_revision;
        let previous = (back > 0).then(|| Revision { main: main.wrapping_sub((back - 1) as i64), sub: previous_sub });
        Some(Change {
            tombstone: self.kind == ItemKind::Delete,
            revision: Revision { main, sub },
            previous,
            kv_fields: pair,
            kv: rest,
            kv_start: self.size - rest.len(),
        })
    }
}

/// The offset of the KeyValue in the change of `revision`, which follows `previous`.
pub(crate) fn kv_start_of(revision: Revision, previous: Option<Revision>) -> usize {
    let of = |previous: Revision| {
        encoded_len_varint(revision.main.wrapping_sub(previous.main) as u64 + 1)
            + encoded_len_varint(previous.sub.into())
    };
    ITEM_HEADER_BYTES + encoded_len_varint(revision.sub.into()) + previous.map_or(1, of)
}

/// The offset of the KeyValue in a key change. Needs only the start of the item.
pub(crate) fn kv_start(item: &[u8]) -> Option<usize> {
    let mut rest = item.get(ITEM_HEADER_BYTES..)?;
    take_varint(&mut rest)?;
    if take_varint(&mut rest)? > 0 {
        take_varint(&mut rest)?;
    }
    Some(item.len() - rest.len())
}

/// A decoded key change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change<'a> {
    pub(crate) tombstone: bool,
    pub(crate) revision: Revision,
    /// The previous change of the same key, if any, even across a deletion.
    pub(crate) previous: Option<Revision>,
    pub(crate) kv_fields: KeyValueRef<'a>,
    /// The encoded KeyValue.
    pub(crate) kv: &'a [u8],
    /// Where `kv` begins in the item.
    pub(crate) kv_start: usize,
}

/// The prefix of a deletion's encoded KeyValue that holds only the key. This is how etcd's key bucket stores deletions.
pub(crate) fn key_only(kv: &[u8]) -> &[u8] {
    let mut rest = kv;
    if take_varint(&mut rest) == Some(0x0a) && take_bytes(&mut rest).is_some() {
        return &kv[..kv.len() - rest.len()];
    }
    // An empty key is omitted from the encoding.
    &[]
}

/// The bytes of a put's KeyValue as etcd's key bucket stores them. They are unchanged, except that the keyless row from
/// `etcdutl snapshot restore --bump-revision` is empty. (In this log, even that row stores its revision.)
pub(crate) fn stored(kv: &[u8]) -> &[u8] {
    if kv.first() == Some(&0x0a) { kv } else { &[] }
}

/// Appends one item; `body` writes what it holds. Returns where the item begins in `out` and its size.
pub(crate) fn encode_item(out: &mut BytesMut, kind: ItemKind, body: impl FnOnce(&mut BytesMut)) -> (usize, usize) {
    let start = out.len();
    out.put_u64_le(0);
    body(out);
    let size = out.len() - start;
    assert!(size <= ITEM_BYTES_MAX, "an item of the revision log is too long");
    let word = (size as u32) << 4 | kind as u32;
    out[start + 4..start + 8].copy_from_slice(&word.to_le_bytes());
    let checksum = crc32c::crc32c(&out[start + 4..]);
    out[start..start + 4].copy_from_slice(&checksum.to_le_bytes());
    (start, size)
}

/// Appends a key change. Returns the item's offset in `out`, its size, and the offset of the KeyValue.
pub(crate) fn encode_change(
    out: &mut BytesMut,
    tombstone: bool,
    revision: Revision,
    previous: Option<Revision>,
    pair: &KeyValueRef<'_>,
) -> (usize, usize, usize) {
    out.reserve(64 + pair.key.len() + pair.value.len());
    let kind = if tombstone { ItemKind::Delete } else { ItemKind::Put };
    let mut kv_start = 0;
    let (start, size) = encode_item(out, kind, |out| {
        put_varint(out, u64::from(revision.sub));
        match previous {
            None => put_varint(out, 0),
            Some(previous) => {
                assert!(previous < revision, "a change has a higher revision than the previous one");
                put_varint(out, (revision.main - previous.main) as u64 + 1);
                put_varint(out, u64::from(previous.sub));
            }
        }
        kv_start = out.len();
        pair.encode_into(out);
    });
    (start, size, kv_start)
}

pub(crate) fn put_varint(out: &mut impl BufMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

#[inline]
pub(crate) fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = match *bytes {
        [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        _ => return take_long_varint(bytes),
    };
    *bytes = rest;
    Some(number)
}

fn take_long_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0u64;
    for (at, byte) in bytes.iter().take(10).enumerate() {
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            // The tenth byte holds one bit only.
            if at == 9 && *byte > 1 {
                return None;
            }
            *bytes = &bytes[at + 1..];
            return Some(number);
        }
    }
    None
}

pub(crate) fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = usize::try_from(take_varint(bytes)?).ok()?;
    let (taken, rest) = bytes.split_at_checked(size)?;
    *bytes = rest;
    Some(taken)
}

/// Appends a length and the bytes.
pub(crate) fn put_bytes(out: &mut impl BufMut, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.put_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_round_trips_and_corruption_is_detected() {
        let revision = Revision { main: 70_000, sub: 3 };
        for previous in [None, Some(Revision { main: 70_000, sub: 1 }), Some(Revision { main: 2, sub: 900 })] {
            let pair =
                KeyValueRef { key: b"k", create_revision: 2, mod_revision: 70_000, version: 4, value: b"v", lease: 0 };
            let mut out = BytesMut::new();
            out.put_slice(b"before");
            let (start, size, kv_start) = encode_change(&mut out, false, revision, previous, &pair);
            assert_eq!((start, start + size), (6, out.len()));
            let (offset, body_at) = (4_000 + start as u64, 4_000 + start as u64 - PRELUDE_BYTES as u64);
            let mut body = vec![0; PRELUDE_BYTES];
            body.extend_from_slice(&out[start..]);
            bind_items(&mut body, 7, body_at);
            out.truncate(start);
            out.extend_from_slice(&body[PRELUDE_BYTES..]);
            let item = Item::decode(&out[start..], 7, offset).expect("an item");
            assert!(Item::decode(&out[start..], 7, offset + 512).is_none(), "wrong offset");
            assert!(Item::decode(&out[start..], 8, offset).is_none(), "wrong segment");
            let change = item.change().expect("a change");
            assert_eq!((change.revision, change.previous, change.tombstone), (revision, previous, false));
            assert_eq!(change.kv, &out[kv_start..]);
            assert_eq!(change.kv_start, kv_start - start);
            assert_eq!(super::kv_start(&out[start..]), Some(change.kv_start));
            assert_eq!(kv_start_of(revision, previous), change.kv_start);
            assert_eq!(change.kv_fields, pair);
            for at in start..out.len() {
                let mut damaged = out.clone();
                damaged[at] ^= 0x40;
                assert!(Item::decode(&damaged[start..], 7, offset).is_none(), "byte {at}");
            }
        }
    }

    #[test]
    fn a_deletion_starts_with_its_key() {
        let kv = KeyValueRef { key: b"gone", mod_revision: 9, ..KeyValueRef::default() }.encode();
        let alone = KeyValueRef { key: b"gone", ..KeyValueRef::default() }.encode();
        assert_eq!(key_only(&kv), alone);
    }

    #[test]
    fn varints_round_trip_and_invalid_ones_are_rejected() {
        for number in [0, 1, 127, 128, 16_383, 16_384, u64::MAX >> 1, u64::MAX] {
            let mut out = Vec::new();
            put_varint(&mut out, number);
            assert_eq!(take_varint(&mut &out[..]), Some(number));
            assert_eq!(take_varint(&mut &out[..out.len() - 1]), None);
        }
        assert_eq!(take_varint(&mut &[0xff; 10][..]), None);
    }
}

//! The encoding of a page of the record index. It is the same in memory and in the index file.
//!
//! An entry is a tag byte and varints. It has only what differs from the expected: the next revision, and a record
//! directly after the last. Every eighth entry is a restart point, which depends on no other entry.
//!
//! ```text
//!   ┌─────┬─────────────┬───────────┬──────┬────────────┬──────────┬────────────┐
//!   │ tag │ [main, sub] │ [padding] │ size │ [previous] │ [levels] │ [skip]     │
//!   └─────┴─────────────┴───────────┴──────┴────────────┴──────────┴────────────┘
//! ```
//!
//! `previous` and `skip` are distances in main revisions, each followed by a sub revision if the tag says so. Malformed
//! bytes end a page; they never cause a panic.

use super::item::{ITEM_BYTES_MAX, kv_start_of, put_bytes, put_varint, take_bytes, take_varint};
use super::skip::Skip;
use crate::revision::Revision;

/// The entries of a full page.
pub(super) const PAGE_ENTRIES: usize = 256;
/// The entries from one restart point to the next.
const RUN_ENTRIES: usize = 8;

const TOMBSTONE: u8 = 1;
/// The revision is the next sub revision. Without this flag and the next, it is the next main revision.
const NEXT_SUB: u8 = 1 << 1;
const HAS_REVISION: u8 = 1 << 2;
const HAS_PADDING: u8 = 1 << 3;
const HAS_SUBS: u8 = 1 << 4;
/// The upper three bits of the tag are 0 without a previous change, [`HAS_LEVELS`], or one more than the level of the
/// target of a pointer of level 0.
const LEVELS_SHIFT: u8 = 5;
const HAS_LEVELS: u8 = 7;

/// All that is known about a record without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) revision: Revision,
    pub(crate) tombstone: bool,
    /// Where its item begins in the segment.
    pub(crate) offset: u32,
    /// Bytes of the whole item.
    pub(crate) size: u32,
    /// The previous change of the same key, if any, even across a deletion.
    pub(crate) previous: Option<Revision>,
    pub(crate) skip: Skip,
}

impl IndexEntry {
    /// The length of the record's encoded KeyValue.
    pub(crate) fn kv_bytes(&self) -> usize {
        (self.size as usize).saturating_sub(kv_start_of(self.revision, self.previous))
    }

    /// The next change of the same key to look at, in a search for its version at the earlier main revision `at`.
    pub(super) fn towards(&self, at: i64) -> Option<Revision> {
        self.skip.target.filter(|target| target.main > at).or(self.previous)
    }
}

/// A place in a page, with what the next entry is relative to.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    /// The number of entries before it.
    pub(super) number: usize,
    at: usize,
    revision: Revision,
    end: u32,
}

/// Up to [`PAGE_ENTRIES`] entries in revision order.
#[derive(Clone, Debug)]
pub(super) struct Page {
    pub(super) first: Revision,
    count: u16,
    restarts: [u16; PAGE_ENTRIES / RUN_ENTRIES],
    bytes: Vec<u8>,
}

impl Page {
    /// An empty page whose first entry will have this revision.
    pub(super) fn new(first: Revision) -> Page {
        Page { first, count: 0, restarts: [0; _], bytes: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.count)
    }

    /// The memory of the page, with the overhead of its two allocations.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Page>() + self.bytes.len() + 48
    }

    /// Appends an entry. `last` has the revision and the end offset of the entry before it.
    pub(super) fn push(&mut self, entry: &IndexEntry, last: (Revision, u32)) {
        let IndexEntry { revision, tombstone, offset, size, previous, skip } = *entry;
        let is_restart = self.len().is_multiple_of(RUN_ENTRIES);
        let (base, end) = if is_restart { (self.first, 0) } else { last };
        if is_restart {
            self.restarts[self.len() / RUN_ENTRIES] = self.bytes.len() as u16;
        }
        let target = if skip.level > 0 { skip.target } else { None };
        let has_subs = previous.into_iter().chain(target).any(|earlier| earlier.sub > 0);
        let levels = match previous {
            None => 0,
            Some(_) if skip.level == 0 && skip.target_level + 1 < HAS_LEVELS => skip.target_level + 1,
            Some(_) => HAS_LEVELS,
        };
        let step = match (revision.main - base.main, revision.sub) {
            (1, 0) if !is_restart => 0,
            (0, sub) if !is_restart && sub == base.sub + 1 => NEXT_SUB,
            _ => HAS_REVISION,
        };
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(tombstone, TOMBSTONE) | flag(offset != end, HAS_PADDING) | flag(has_subs, HAS_SUBS);
        let out = &mut self.bytes;
        out.push(levels << LEVELS_SHIFT | step | flags);
        if step == HAS_REVISION {
            put_varint(out, (revision.main - base.main) as u64);
            put_varint(out, revision.sub.into());
        }
        if offset != end {
            put_varint(out, (offset - end).into());
        }
        put_varint(out, size.into());
        let put_earlier = |out: &mut Vec<u8>, earlier: Option<Revision>| {
            put_varint(out, earlier.map_or(0, |earlier| revision.main.wrapping_sub(earlier.main) as u64 + 1));
            if has_subs {
                put_varint(out, earlier.map_or(0, |earlier| earlier.sub.into()));
            }
        };
        if previous.is_some() {
            put_earlier(out, previous);
        }
        if levels == HAS_LEVELS {
            out.push(skip.level << 4 | skip.target_level);
            if skip.level > 0 {
                put_earlier(out, target);
            }
        }
        self.count += 1;
        if self.len() == PAGE_ENTRIES {
            self.bytes.shrink_to_fit();
        }
    }

    /// The last restart point at or before `revision`, or `place` if that is later.
    #[inline]
    pub(super) fn seek(&self, place: Place, revision: Revision) -> Place {
        let run = place.number / RUN_ENTRIES;
        let later = self.restarts.get(run + 1..self.len().div_ceil(RUN_ENTRIES)).unwrap_or_default();
        let has_begun = |&at: &u16| {
            let mut rest = self.bytes.get(usize::from(at) + 1..).unwrap_or_default();
            take_revision(&mut rest, self.first).is_some_and(|first| first <= revision)
        };
        let start_of =
            |run: usize| Place { number: run * RUN_ENTRIES, at: self.restarts[run].into(), ..Place::default() };
        let guess = distance(self.first, revision) / RUN_ENTRIES;
        if let Some([guessed, rest @ ..]) = guess.checked_sub(run + 1).and_then(|skipped| later.get(skipped..))
            && has_begun(guessed)
            && !rest.first().is_some_and(has_begun)
        {
            return start_of(guess);
        }
        match later.split_first() {
            Some((next, rest)) if has_begun(next) => start_of(run + 1 + rest.partition_point(has_begun)),
            _ => place,
        }
    }

    /// Returns the entry at `place`, and advances it.
    #[inline(always)]
    pub(super) fn next(&self, place: &mut Place) -> Option<IndexEntry> {
        let (&tag, mut rest) = self.bytes.get(place.at..).filter(|_| place.number < self.len())?.split_first()?;
        let rest = &mut rest;
        let is_restart = place.number.is_multiple_of(RUN_ENTRIES);
        let (base, end) = if is_restart { (self.first, 0) } else { (place.revision, place.end) };
        let revision = match tag & (HAS_REVISION | NEXT_SUB) {
            0 => Revision { main: base.main.wrapping_add(1), sub: 0 },
            NEXT_SUB => Revision { sub: base.sub.wrapping_add(1), ..base },
            _ => take_revision(rest, base)?,
        };
        let offset = if tag & HAS_PADDING == 0 { end } else { end.wrapping_add(take_varint(rest)? as u32) };
        let size = take_varint(rest).filter(|size| *size <= ITEM_BYTES_MAX as u64)? as u32;
        let take_earlier = |rest: &mut &[u8]| {
            let back = take_varint(rest)? as i64;
            let sub = if tag & HAS_SUBS == 0 { 0 } else { take_varint(rest)? as u32 };
            // Pointers lead backwards, so that every search ends.
            Some(
                Some(Revision { main: revision.main.wrapping_sub(back).wrapping_add(1), sub })
                    .filter(|at| *at < revision),
            )
        };
        let levels = tag >> LEVELS_SHIFT;
        let previous = if levels == 0 { None } else { take_earlier(rest)? };
        let skip = match levels {
            0 => Skip::first(None),
            HAS_LEVELS => {
                let both = *rest.split_off_first()?;
                let (level, target_level) = (both >> 4, both & 15);
                Skip { target: if level == 0 { previous } else { take_earlier(rest)? }, level, target_level }
            }
            _ => Skip { target: previous, level: 0, target_level: levels - 1 },
        };
        let (at, end) = (self.bytes.len() - rest.len(), offset.wrapping_add(size));
        *place = Place { number: place.number + 1, at, revision, end };
        Some(IndexEntry { revision, tombstone: tag & TOMBSTONE != 0, offset, size, previous, skip })
    }

    /// Appends the page as the index file has it.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_revision(out, self.first);
        put_varint(out, self.count.into());
        for restart in &self.restarts[..self.len().div_ceil(RUN_ENTRIES)] {
            out.extend_from_slice(&restart.to_le_bytes());
        }
        put_bytes(out, &self.bytes);
    }

    /// The inverse of [`Page::encode`].
    pub(super) fn decode(rest: &mut &[u8]) -> Option<Page> {
        let mut page = Page::new(take_revision(rest, Revision::default())?);
        page.count = u16::try_from(take_varint(rest)?).ok()?;
        for restart in page.restarts.get_mut(..usize::from(page.count).div_ceil(RUN_ENTRIES))? {
            *restart = u16::from_le_bytes(*rest.split_off(..2)?.first_chunk()?);
        }
        page.bytes = take_bytes(rest)?.to_vec();
        Some(page)
    }
}

/// The number of entries from `first` to `revision` if each main revision has one, as with Kubernetes. A search tries
/// that place first, because each step of a binary search misses the processor's cache.
#[inline]
pub(super) fn distance(first: Revision, revision: Revision) -> usize {
    revision.main.wrapping_sub(first.main) as usize
}

/// Appends a revision as two varints.
pub(crate) fn put_revision(out: &mut Vec<u8>, revision: Revision) {
    put_varint(out, revision.main as u64);
    put_varint(out, revision.sub.into());
}

/// Takes a revision whose main revision is relative to that of `base`.
#[inline]
pub(crate) fn take_revision(rest: &mut &[u8], base: Revision) -> Option<Revision> {
    Some(Revision { main: base.main.wrapping_add(take_varint(rest)? as i64), sub: take_varint(rest)? as u32 })
}

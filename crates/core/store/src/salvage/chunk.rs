//! Finds the intact items in a frame, or in a damaged part of a segment.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use disk::segment::{FRAME_HEADER_BYTES, HEADER_BYTES, body_bytes_of_frame, is_body_of_frame};
use disk::{DiskFile, LenientFile, Lost, Scanned};

use crate::fault::Fault;
use crate::revlog::item::{Item, PRELUDE_BYTES, Prelude, bind_items, item_size, unbind_item};

/// Stands for an unknown number of lost bytes.
pub(super) const UNKNOWN_BYTES: u64 = u64::MAX;

/// The search after damage skips longer items, except for key changes. Random bytes often look like the header of a long
/// item, and each would cost a checksum.
const SEARCHED_BYTES_MAX: usize = 16 << 10;

/// The most frames that are tried as copies of a damaged one.
const TWINS_MAX: usize = 64;

/// An open segment.
pub(super) struct File {
    pub(super) file: Arc<LenientFile>,
    pub(super) path: String,
    pub(super) salt: u32,
}

/// The body of a frame that another log may have too.
pub(super) struct Twin {
    pub(super) file: Arc<File>,
    pub(super) body: Range<u64>,
    pub(super) is_damaged: bool,
}

pub(super) enum Piece {
    /// A verified item.
    Item(Bytes),
    /// This many bytes, which may have held items.
    Lost(u64),
}

/// The content of a frame or of a gap.
#[derive(Default)]
pub(super) struct Chunk {
    /// The kind of the frame, if its header is intact.
    pub(super) kind: Option<u8>,
    /// A prelude has no checksum of its own, so it is known only if the whole frame is intact.
    pub(super) prelude: Option<Prelude>,
    pub(super) pieces: Vec<Piece>,
}

impl File {
    /// Decodes a result of the scan of this segment.
    pub(super) fn chunk(&self, scanned: Scanned, twins: &[Twin]) -> Result<Chunk, Fault> {
        let gap = match scanned {
            Scanned::Frame(frame) => return Ok(self.intact(frame.kind, &frame.body, frame.offset)),
            Scanned::Gap(gap) if matches!(gap.lost, Lost::Nothing | Lost::Body(0)) => return Ok(Chunk::default()),
            Scanned::Gap(gap) => gap,
        };
        let start = gap.start.max(HEADER_BYTES);
        let offset = start + FRAME_HEADER_BYTES;
        let (header, body) = (self.read(start..offset)?, self.read(offset..gap.end)?);
        let length = body_bytes_of_frame(self.salt, start, &header);
        let mut chunk = Chunk { pieces: self.pieces(&body, offset), ..Chunk::default() };
        if length.is_some_and(|length| length as usize > body.len()) {
            chunk.pieces.push(Piece::Lost(UNKNOWN_BYTES));
        } else if let Lost::Body(kind) = gap.lost {
            if let Some(body) = self.patched(&header, &body, offset, twins)? {
                return Ok(self.intact(kind, &body, offset));
            }
            chunk.kind = Some(kind);
        }
        Ok(chunk)
    }

    fn intact(&self, kind: u8, body: &Bytes, offset: u64) -> Chunk {
        let prelude = Prelude::decode(body).filter(|(_, size)| *size == body.len()).map(|(prelude, _)| prelude);
        Chunk { kind: Some(kind), prelude, pieces: self.pieces(body, offset) }
    }

    fn pieces(&self, body: &Bytes, offset: u64) -> Vec<Piece> {
        let (mut pieces, mut end) = (Vec::new(), PRELUDE_BYTES);
        for item in self.items(body, offset) {
            pieces.extend((item.start > end).then(|| Piece::Lost((item.start - end) as u64)));
            end = item.end;
            pieces.push(Piece::Item(body.slice(item)));
        }
        if end != body.len() {
            pieces.push(Piece::Lost(body.len().checked_sub(end).map_or(UNKNOWN_BYTES, |bytes| bytes as u64)));
        }
        pieces
    }

    /// The places of the intact items in a body. An item is valid only at its own offset, so a value that contains one
    /// is not mistaken for it.
    fn items(&self, body: &[u8], offset: u64) -> Vec<Range<usize>> {
        let (mut items, mut at, mut expected) = (Vec::new(), PRELUDE_BYTES, PRELUDE_BYTES);
        while at < body.len() {
            let is_likely = |item: Item<'_>| item.size <= SEARCHED_BYTES_MAX || item.change().is_some();
            if (at == expected || Item::decode_unchecked(&body[at..]).is_some_and(is_likely))
                && let Some(item) = Item::decode(&body[at..], self.salt, offset + at as u64)
            {
                expected = at + item.size;
                items.push(at..expected);
                at = expected;
            } else {
                at += 1;
            }
        }
        items
    }

    /// Completes a damaged body with items from frames of the same length. The checksum in `header` proves the result.
    /// Only this combines copies of a checkpoint, whose items have no revision.
    fn patched(&self, header: &[u8], body: &[u8], offset: u64, twins: &[Twin]) -> Result<Option<Bytes>, Fault> {
        let is_candidate = |twin: &&Twin| {
            twin.body.end - twin.body.start == body.len() as u64 && (twin.is_damaged || twin.body.start == offset)
        };
        let own = self.items(body, offset);
        for twin in twins.iter().filter(is_candidate).take(TWINS_MAX) {
            let mut patched = twin.file.read(twin.body.clone())?.to_vec();
            if patched.len() != body.len() || body.len() < PRELUDE_BYTES {
                continue;
            }
            let theirs = twin.file.items(&patched, twin.body.start);
            own.iter().for_each(|item| patched[item.clone()].copy_from_slice(&body[item.clone()]));
            let has = |items: &[Range<usize>], at| items.binary_search_by_key(&at, |item| item.start).is_ok();
            let mut at = PRELUDE_BYTES;
            while (has(&own, at) || has(&theirs, at))
                && let Some(size) = item_size(&patched[at..])
                && let Some(item) = patched.get_mut(at..at + size)
            {
                unbind_item(item);
                at += size;
            }
            if at != body.len() {
                continue;
            }
            bind_items(&mut patched, self.salt, offset);
            if !is_body_of_frame(header, &patched) {
                patched[..PRELUDE_BYTES].copy_from_slice(&body[..PRELUDE_BYTES]);
            }
            if is_body_of_frame(header, &patched) {
                return Ok(Some(patched.into()));
            }
        }
        Ok(None)
    }

    fn read(&self, range: Range<u64>) -> Result<Bytes, Fault> {
        let (mut bytes, len) = (Vec::new(), range.end.saturating_sub(range.start) as usize);
        self.file.read_to_vec(range.start, len, &mut bytes).map_err(|error| Fault::disk(&self.path, error))?;
        Ok(bytes.into())
    }
}

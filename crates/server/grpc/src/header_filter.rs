//! Filters the header blocks of requests between the socket and h2, the HTTP/2 library.
//!
//! ```text
//!   socket ─▶ frames ─┬─ HEADERS ─▶ fields::sanitize ─▶ library
//!                     └─ others ──────────────────▶
//! ```
//!
//! Frames are scanned in place, in h2's read buffer. Bytes are copied only when a header block has to be changed or is
//! incomplete. The filter rejects nothing: invalid input and header blocks above h2's size limit pass unchanged.

use super::fields::sanitize;
use bytes::{Buf, BytesMut};
use std::borrow::Cow;

/// The length of the connection preface, which precedes the frames (RFC 9113, section 3.4).
const PREFACE_BYTES: usize = 24;
/// The length of a frame header: length, type, flags and stream id.
const FRAME_HEAD_BYTES: usize = 9;
/// The largest frame payload that h2 accepts.
const FRAME_BYTES_MAX: usize = 16_384;
/// The size limit of a header block that is inspected.
const HEAD_BYTES_MAX: usize = 256 * 1024;
/// The limit on the frames of such a block. Each read scans them again.
const HEAD_FRAMES_MAX: usize = 32;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The filter's state for one connection.
pub struct HeaderFilter {
    /// The remaining bytes of the preface or of a frame that is not inspected.
    passing: usize,
    /// An incomplete frame header or header block.
    partial: BytesMut,
    /// Filtered bytes that h2 has not read yet.
    ready: BytesMut,
}

enum Next {
    /// This many bytes pass unchanged.
    Pass(usize),
    /// This many bytes are replaced.
    Replace(usize, Vec<u8>),
    /// More input is needed.
    Wait,
}

impl HeaderFilter {
    /// A filter for a connection from which `read` bytes were already read.
    pub fn after(read: usize) -> HeaderFilter {
        HeaderFilter { passing: PREFACE_BYTES.saturating_sub(read), partial: BytesMut::new(), ready: BytesMut::new() }
    }

    /// Scans new input and returns the length of the prefix that passes in place. The rest becomes
    /// [ready](HeaderFilter::ready), or is buffered until complete. The caller must first consume all ready bytes.
    pub fn scan(&mut self, bytes: &[u8]) -> usize {
        assert!(self.ready.is_empty(), "earlier output was consumed");
        let mut passed = 0;
        while self.partial.is_empty() && passed < bytes.len() {
            match self.next(&bytes[passed..]) {
                Next::Pass(count) => passed += count,
                Next::Replace(..) | Next::Wait => break,
            }
        }
        self.partial.extend_from_slice(&bytes[passed..]);
        while !self.partial.is_empty() {
            let partial = std::mem::take(&mut self.partial);
            let next = self.next(&partial);
            self.partial = partial;
            match next {
                Next::Pass(count) => self.ready.unsplit(self.partial.split_to(count)),
                Next::Replace(count, frame) => {
                    self.partial.advance(count);
                    self.ready.extend_from_slice(&frame);
                }
                Next::Wait => return passed,
            }
        }
        self.partial = BytesMut::new();
        passed
    }

    /// Output that precedes all further input. The caller removes the bytes that it consumes.
    pub fn ready(&mut self) -> &mut BytesMut {
        &mut self.ready
    }

    fn next(&mut self, bytes: &[u8]) -> Next {
        if self.passing == 0 {
            let Some(frame) = Frame::at(bytes) else { return Next::Wait };
            if frame.kind == HEADERS {
                match extent(bytes) {
                    Extent::Whole(end) => {
                        return sanitize_head(&bytes[..end])
                            .map_or(Next::Pass(end), |sanitized| Next::Replace(end, sanitized));
                    }
                    Extent::Incomplete => return Next::Wait,
                    Extent::Invalid => {}
                }
            }
            self.passing = frame.end;
        }
        let count = bytes.len().min(self.passing);
        self.passing -= count;
        Next::Pass(count)
    }
}

/// A parsed frame header.
struct Frame {
    kind: u8,
    flags: u8,
    stream: [u8; 4],
    /// The frame's length, including its header.
    end: usize,
}

impl Frame {
    fn at(bytes: &[u8]) -> Option<Frame> {
        let [high, middle, low, kind, flags, stream @ ..] = *bytes.first_chunk::<FRAME_HEAD_BYTES>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Some(Frame { kind, flags, stream, end: FRAME_HEAD_BYTES + length })
    }
}

/// The length of a header block, which may span several frames.
enum Extent {
    Whole(usize),
    /// More input is needed.
    Incomplete,
    /// The block is malformed or too long.
    Invalid,
}

fn extent(bytes: &[u8]) -> Extent {
    let (mut end, mut stream) = (0, None);
    for _ in 0..HEAD_FRAMES_MAX {
        if end > HEAD_BYTES_MAX {
            break;
        }
        let Some(frame) = bytes.get(end..).and_then(Frame::at) else { return Extent::Incomplete };
        let is_expected_kind = frame.kind == if end == 0 { HEADERS } else { CONTINUATION };
        if !is_expected_kind
            || frame.end > FRAME_HEAD_BYTES + FRAME_BYTES_MAX
            || *stream.get_or_insert(frame.stream) != frame.stream
        {
            return Extent::Invalid;
        }
        end += frame.end;
        if frame.flags & END_HEADERS != 0 {
            return if end <= bytes.len() { Extent::Whole(end) } else { Extent::Incomplete };
        }
    }
    Extent::Invalid
}

/// Rewrites a complete header block, without its padding. Returns `None` if no field has to be replaced.
fn sanitize_head(frames: &[u8]) -> Option<Vec<u8>> {
    let first = Frame::at(frames)?;
    let mut payload = &frames[FRAME_HEAD_BYTES..first.end];
    let padding = if first.flags & PADDED != 0 { usize::from(*payload.split_off_first()?) } else { 0 };
    let priority = if first.flags & PRIORITY != 0 { payload.split_off(..5)? } else { &[] };
    let mut fields = Cow::Borrowed(payload.get(..payload.len().checked_sub(padding)?)?);
    let mut remaining = &frames[first.end..];
    while let Some(frame) = Frame::at(remaining) {
        fields.to_mut().extend_from_slice(&remaining[FRAME_HEAD_BYTES..frame.end]);
        remaining = &remaining[frame.end..];
    }
    let payload = [priority, &sanitize(&fields)?].concat();
    let mut sanitized = Vec::with_capacity(FRAME_HEAD_BYTES + payload.len());
    let (mut kind, mut flags) = (HEADERS, first.flags & !(PADDED | END_HEADERS));
    let mut rest = &payload[..];
    loop {
        let (piece, tail) = rest.split_at(rest.len().min(FRAME_BYTES_MAX));
        let is_last = tail.is_empty();
        sanitized.extend_from_slice(&(piece.len() as u32).to_be_bytes()[1..]);
        sanitized.extend([kind, flags | if is_last { END_HEADERS } else { 0 }]);
        sanitized.extend(first.stream);
        sanitized.extend_from_slice(piece);
        if is_last {
            return Some(sanitized);
        }
        (kind, flags, rest) = (CONTINUATION, 0, tail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// `:authority` between fields of the static table.
    fn head(authority: &str) -> Vec<u8> {
        [&[0x83, 0x86, 0x41, authority.len() as u8], authority.as_bytes(), &[0x84]].concat()
    }

    /// The filter's whole output for this input.
    fn filtered(pieces: &[&[u8]], read: usize) -> Vec<u8> {
        let mut header_filter = HeaderFilter::after(read);
        let mut out = Vec::new();
        for piece in pieces {
            let passed = header_filter.scan(piece);
            out.extend_from_slice(&piece[..passed]);
            out.extend(header_filter.ready().split());
        }
        out
    }

    #[test]
    fn every_header_block_is_filtered_however_the_input_is_split() {
        let one = |fields: &[u8]| frame(HEADERS, END_HEADERS, fields);
        let data = frame(0, 1, b"data");
        let whole = |invalid: &[u8]| {
            let valid = one(&head("127.0.0.1:2379"));
            [PREFACE, &frame(4, 0, &[]), &valid, &data, invalid, &data, invalid, &data, &valid, &data].concat()
        };
        let (input, expected) = (whole(&one(&head("a:1,b:2"))), whole(&one(&head("xxxxxxx"))));
        for length in 1..=input.len() {
            let pieces: Vec<&[u8]> = input.chunks(length).collect();
            assert_eq!(filtered(&pieces, 0), expected, "{length}");
        }
        assert_eq!(filtered(&[&input[14..]], 14), expected[14..]);
    }

    #[test]
    fn padding_is_removed_and_priority_is_kept() {
        let padded = frame(
            HEADERS,
            END_HEADERS | PADDED | PRIORITY | 1,
            &[&[2, 0, 0, 0, 0, 7], &head("a b")[..], &[0, 0]].concat(),
        );
        let sanitized = frame(HEADERS, END_HEADERS | PRIORITY | 1, &[&[0, 0, 0, 0, 7], &head("xxx")[..]].concat());
        assert_eq!(sanitize_head(&padded), Some(sanitized));
        // A block with only an empty authority becomes an empty block.
        assert_eq!(sanitize_head(&frame(HEADERS, END_HEADERS, &[0x81])), Some(frame(HEADERS, END_HEADERS, &[])));
    }

    #[test]
    fn a_header_block_may_span_several_frames() {
        let invalid = head("a b");
        let split = [
            frame(HEADERS, 1, &invalid[..5]),
            frame(CONTINUATION, 0, &[]),
            frame(CONTINUATION, END_HEADERS, &invalid[5..]),
        ];
        let input = [PREFACE, &split.concat(), &frame(0, 1, b"data")].concat();
        let expected = [PREFACE, &frame(HEADERS, END_HEADERS | 1, &head("xxx")), &frame(0, 1, b"data")].concat();
        for length in 1..=input.len() {
            let pieces: Vec<&[u8]> = input.chunks(length).collect();
            assert_eq!(filtered(&pieces, 0), expected, "{length}");
        }
    }

    #[test]
    fn a_header_block_that_outgrows_its_frame_gets_a_continuation() {
        /// `#initially=[a:1]`, Huffman-coded: 16 characters.
        const HOST: [u8; 14] = [0xff, 0xa3, 0x54, 0x64, 0x98, 0x74, 0x51, 0xea, 0x0f, 0xfd, 0x8e, 0xe0, 0x7f, 0xf9];
        let others = vec![0x83; FRAME_BYTES_MAX - 2 - HOST.len()];
        let full = [&others[..], &[0x41, 0x80 | HOST.len() as u8], &HOST].concat();
        let letters = [&others[..], &[0x41, 16], &[b'x'; 14]].concat();
        let expected = [frame(HEADERS, 1, &letters), frame(CONTINUATION, END_HEADERS, b"xx")].concat();
        assert_eq!(sanitize_head(&frame(HEADERS, END_HEADERS | 1, &full)), Some(expected));
    }

    #[test]
    fn malformed_frames_pass_unchanged() {
        for flags in [PADDED | END_HEADERS, PRIORITY | END_HEADERS, END_HEADERS] {
            for payload in [&[][..], &[9], &[0xff; 40]] {
                let input = [PREFACE, &frame(HEADERS, flags, payload), &[1, 2, 3]].concat();
                assert_eq!(filtered(&[&input], 0), input[..input.len() - 3], "{flags} {payload:x?}");
            }
        }
        // A block interrupted by another frame, a block that never ends, and a block continued on another stream.
        let partial = frame(HEADERS, 0, &head("a b"));
        let mut other = frame(CONTINUATION, END_HEADERS, &[]);
        other[8] = 3;
        for invalid in [frame(0, 0, b"data"), frame(CONTINUATION, 0, &[0x83; 1000]).repeat(300), other] {
            let input = [PREFACE, &partial, &invalid].concat();
            assert_eq!(filtered(&[&input], 0), input);
        }
    }
}

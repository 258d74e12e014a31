//! The encoded frames that wait for the socket.

use bytes::{Buf, BufMut};

use crate::frame::{self, HEADER_BYTES, PAYLOAD_BYTES_MAX, StreamId, flag, kind};
use crate::hpack::encoder::{Encoder, Head};

/// Above this size no DATA frames are added, so that a long response cannot get far ahead of other streams.
const DATA_BYTES_MAX: usize = 256 * 1024;
/// Other frames are always added. Above this size no input should be read, because it may cause more of them.
const CONGESTED_BYTES: usize = 2 * 1024 * 1024;
/// A buffer that data fills beyond this takes its full size in one step. One with more than twice this capacity is freed
/// when it is empty.
const KEPT_BYTES_MAX: usize = 64 * 1024;

/// A buffer of whole frames.
#[derive(Debug)]
pub struct Output {
    bytes: Vec<u8>,
    /// The length of the prefix that was sent.
    sent: usize,
    /// The unsent bytes up to the end of the last DATA frame.
    until_data_end: usize,
    pub encoder: Encoder,
}

impl Output {
    pub fn new(first: &[u8]) -> Output {
        Output { bytes: first.to_vec(), sent: 0, until_data_end: 0, encoder: Encoder::new() }
    }

    pub fn unsent(&self) -> &[u8] {
        &self.bytes[self.sent..]
    }

    pub fn has_data(&self) -> bool {
        self.until_data_end > 0
    }

    pub fn advance(&mut self, count: usize) {
        assert!(count <= self.unsent().len(), "only unsent bytes are sent");
        self.sent += count;
        self.until_data_end = self.until_data_end.saturating_sub(count);
        if self.sent == self.bytes.len() && self.bytes.capacity() > 2 * KEPT_BYTES_MAX {
            (self.bytes, self.sent) = (Vec::new(), 0);
        } else if self.sent == self.bytes.len() || self.sent >= DATA_BYTES_MAX {
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
    }

    pub fn accepts_data(&self) -> bool {
        self.bytes.len() < DATA_BYTES_MAX
    }

    pub fn is_congested(&self) -> bool {
        self.unsent().len() >= CONGESTED_BYTES
    }

    /// Appends a frame whose payload is the concatenation of `parts`.
    pub fn frame(&mut self, kind: u8, flags: u8, stream: StreamId, parts: &[&[u8]]) {
        let length = parts.iter().map(|part| part.len()).sum();
        self.bytes.extend_from_slice(&frame::header(length, kind, flags, stream));
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
    }

    /// Appends a DATA frame with all of `data`.
    pub fn data(&mut self, stream: StreamId, data: impl Buf, is_end: bool) {
        if self.bytes.len() + data.remaining() > KEPT_BYTES_MAX {
            self.bytes.reserve((DATA_BYTES_MAX + 2 * PAYLOAD_BYTES_MAX).saturating_sub(self.bytes.len()));
        }
        let flags = if is_end { flag::END_STREAM } else { 0 };
        self.bytes.extend_from_slice(&frame::header(data.remaining(), kind::DATA, flags, stream));
        self.bytes.put(data);
        self.until_data_end = self.bytes.len() - self.sent;
    }

    /// Appends a HEADERS frame, and the CONTINUATION frames of a long block.
    pub fn headers(&mut self, stream: StreamId, head: &Head, is_end: bool) {
        let start = self.bytes.len() + HEADER_BYTES;
        self.bytes.extend_from_slice(&[0; HEADER_BYTES]);
        self.encoder.encode(head, &mut self.bytes);
        let length = PAYLOAD_BYTES_MAX.min(self.bytes.len() - start);
        let rest = self.bytes.split_off(start + length);
        let end_headers = |is_last| if is_last { flag::END_HEADERS } else { 0 };
        let flags = end_headers(rest.is_empty()) | if is_end { flag::END_STREAM } else { 0 };
        self.bytes[start - HEADER_BYTES..start].copy_from_slice(&frame::header(length, kind::HEADERS, flags, stream));
        let mut parts = rest.chunks(PAYLOAD_BYTES_MAX);
        while let Some(part) = parts.next() {
            self.frame(kind::CONTINUATION, end_headers(parts.len() == 0), stream, &[part]);
        }
    }
}

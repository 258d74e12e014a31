//! The encoded frames that wait for the socket.
//!
//! A long payload goes to the socket from the buffer of its message. It is copied only if the next write leaves output
//! unsent, because it would keep that whole buffer alive for a peer that does not read.

use std::io::IoSlice;

use bytes::Bytes;

use crate::frame::{self, HEADER_BYTES, PAYLOAD_BYTES_MAX, StreamId, flag, kind};
use crate::hpack::encoder::{Encoder, Head};

/// Above this size no DATA frames are added, so that a long response cannot get far ahead of other streams.
const DATA_BYTES_MAX: usize = 256 * 1024;
/// Other frames are always added. Above this size no input should be read, because it may cause more of them.
const CONGESTED_BYTES: usize = 2 * 1024 * 1024;
/// A buffer that data fills beyond this takes its full size in one step. One with more than twice this capacity is freed
/// when it is empty.
const KEPT_BYTES_MAX: usize = 64 * 1024;
/// A shorter payload is copied at once, which costs less than two more slices in a write.
const SHARED_BYTES_MIN: usize = 8 * 1024;

/// A buffer of whole frames.
#[derive(Debug)]
pub struct Output {
    bytes: Vec<u8>,
    /// The payloads that are not copied, each with the position in `bytes` where it belongs, and their total length.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
    /// The length of the prefix that was sent.
    sent: usize,
    /// The unsent bytes up to the end of the last DATA frame.
    until_data_end: usize,
    pub encoder: Encoder,
}

impl Output {
    pub fn new(first: &[u8]) -> Output {
        Output {
            bytes: first.to_vec(),
            shared: Vec::new(),
            shared_bytes: 0,
            sent: 0,
            until_data_end: 0,
            encoder: Encoder::new(),
        }
    }

    pub fn unsent_bytes(&self) -> usize {
        self.bytes.len() + self.shared_bytes - self.sent
    }

    /// The unsent bytes as one slice.
    pub fn unsent(&mut self) -> &[u8] {
        self.copy_shared();
        &self.bytes[self.sent..]
    }

    /// Calls `write` with the unsent bytes. No slice is empty.
    pub fn with_slices<T>(&self, write: impl FnOnce(&mut [IoSlice<'_>]) -> T) -> T {
        if self.unsent_bytes() == 0 {
            return write(&mut []);
        }
        if self.shared.is_empty() {
            return write(&mut [IoSlice::new(&self.bytes[self.sent..])]);
        }
        let (mut slices, mut start) = (Vec::with_capacity(2 * self.shared.len() + 1), self.sent);
        for (at, payload) in &self.shared {
            slices.extend([IoSlice::new(&self.bytes[start..*at]), IoSlice::new(payload)]);
            start = *at;
        }
        if start < self.bytes.len() {
            slices.push(IoSlice::new(&self.bytes[start..]));
        }
        write(&mut slices)
    }

    fn copy_shared(&mut self) {
        let Some(&(first, _)) = self.shared.first() else { return };
        self.reserve(self.shared_bytes);
        let (rest, mut start) = (self.bytes.split_off(first), 0);
        for (at, payload) in self.shared.drain(..) {
            self.bytes.extend_from_slice(&rest[start..at - first]);
            self.bytes.extend_from_slice(&payload);
            start = at - first;
        }
        self.bytes.extend_from_slice(&rest[start..]);
        self.shared_bytes = 0;
    }

    fn reserve(&mut self, data_bytes: usize) {
        if self.bytes.len() + data_bytes > KEPT_BYTES_MAX {
            self.bytes.reserve((DATA_BYTES_MAX + 2 * PAYLOAD_BYTES_MAX).saturating_sub(self.bytes.len()));
        }
    }

    pub fn has_data(&self) -> bool {
        self.until_data_end > 0
    }

    pub fn advance(&mut self, count: usize) {
        assert!(count <= self.unsent_bytes(), "only unsent bytes are sent");
        if count < self.unsent_bytes() {
            self.copy_shared();
        }
        self.shared.clear();
        self.sent += count - std::mem::take(&mut self.shared_bytes);
        self.until_data_end = self.until_data_end.saturating_sub(count);
        if self.sent == self.bytes.len() && self.bytes.capacity() > 2 * KEPT_BYTES_MAX {
            (self.bytes, self.sent) = (Vec::new(), 0);
        } else if self.sent == self.bytes.len() || self.sent >= DATA_BYTES_MAX {
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
    }

    pub fn accepts_data(&self) -> bool {
        self.bytes.len() + self.shared_bytes < DATA_BYTES_MAX
    }

    pub fn is_congested(&self) -> bool {
        self.unsent_bytes() >= CONGESTED_BYTES
    }

    /// Appends a frame whose payload is the concatenation of `parts`.
    pub fn frame(&mut self, kind: u8, flags: u8, stream: StreamId, parts: &[&[u8]]) {
        let length = parts.iter().map(|part| part.len()).sum();
        self.bytes.extend_from_slice(&frame::header(length, kind, flags, stream));
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
    }

    /// Appends a DATA frame with `prefix` and `body`.
    pub fn data(&mut self, stream: StreamId, prefix: &[u8], body: Bytes, is_end: bool) {
        let flags = if is_end { flag::END_STREAM } else { 0 };
        self.bytes.extend_from_slice(&frame::header(prefix.len() + body.len(), kind::DATA, flags, stream));
        self.bytes.extend_from_slice(prefix);
        if body.len() < SHARED_BYTES_MIN {
            self.reserve(body.len());
            self.bytes.extend_from_slice(&body);
        } else {
            self.shared_bytes += body.len();
            self.shared.push((self.bytes.len(), body));
        }
        self.until_data_end = self.unsent_bytes();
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

//! gRPC's own framing inside a stream of HTTP/2 DATA frames.
//!
//! ```text
//! 0        1                5
//! ├────────┼────────────────┼──────────── … ┤
//! │ flag   │ length, big    │ message       │
//! │ 0 or 1 │ endian         │ (gzip if 1)   │
//! ```
//!
//! Nearly all messages arrive in one DATA frame, and are returned as a slice of it. The buffer of any other
//! message grows with the bytes that arrive, and never beyond the declared length.

use std::io::Read;

use bytes::{Buf, Bytes};

use super::request_memory::SHORT_BYTES_MAX;
use super::status::{Code, Status};

/// The length of the prefix of every message.
const PREFIX_BYTES: usize = 5;
/// The size limit of an outgoing message (etcd's value).
pub const MESSAGE_SENT_BYTES_MAX: usize = i32::MAX as usize;
/// Deflate cannot compress by more than this factor.
const RATIO_MAX: usize = 1032;
/// The assumed length of a long compressed message after inflating, until its end arrives.
const ASSUMED_BYTES: usize = 2 << 20;

/// The client's compression, from `grpc-encoding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Compressed messages are not allowed.
    Identity,
    /// Messages with flag 1 are gzip.
    Gzip,
}

impl Compression {
    /// Parses `grpc-encoding`. An unsupported encoding gets grpc-go's error.
    pub fn from_encoding(encoding: Option<&[u8]>) -> Result<Compression, Status> {
        match encoding {
            None => Ok(Compression::Identity),
            Some(b"gzip") => Ok(Compression::Gzip),
            Some(other) => {
                let other = String::from_utf8_lossy(other);
                let text = format!("grpc: Decompressor is not installed for grpc-encoding {other:?}");
                Err(Status::new(Code::Unimplemented, text))
            }
        }
    }
}

/// A complete message.
#[derive(Debug, PartialEq, Eq)]
pub enum Message {
    Plain(Bytes),
    Compressed(Box<Compressed>),
}

/// Extracts messages from DATA frames.
#[derive(Debug)]
pub struct Decoder {
    compression: Compression,
    size_bytes_max: usize,
    /// The unconsumed part of the latest DATA frame.
    piece: Bytes,
    /// An incomplete message, including its prefix. After `take`, either this or `piece` is empty.
    partial: Vec<u8>,
}

impl Decoder {
    /// Messages above `size_bytes_max` are refused, before and after inflating.
    pub fn new(compression: Compression, size_bytes_max: usize) -> Decoder {
        Decoder { compression, size_bytes_max, piece: Bytes::new(), partial: Vec::new() }
    }

    /// Adds the next DATA frame. All messages of the previous frame must have been taken.
    pub fn push(&mut self, piece: Bytes) {
        assert!(self.piece.is_empty(), "the previous frame is consumed");
        self.piece = piece;
    }

    /// The next whole message; `None` when more data is needed.
    pub fn take(&mut self) -> Result<Option<Message>, Status> {
        if self.partial.is_empty() {
            if let Some(header) = self.header(&self.piece)?
                && self.piece.len() >= header.end()
            {
                let mut framed = self.piece.split_to(header.end());
                framed.advance(PREFIX_BYTES);
                return Ok(Some(self.finish(header, framed)));
            }
            self.partial.extend_from_slice(&self.piece);
            self.piece = Bytes::new();
            return Ok(None);
        }
        self.fill(PREFIX_BYTES);
        let Some(header) = self.header(&self.partial)? else { return Ok(None) };
        self.grow(header.end());
        self.fill(header.end());
        if self.partial.len() < header.end() {
            return Ok(None);
        }
        let mut framed = Bytes::from(std::mem::take(&mut self.partial));
        framed.advance(PREFIX_BYTES);
        Ok(Some(self.finish(header, framed)))
    }

    /// The buffered bytes of an incomplete message.
    pub fn partial_bytes(&self) -> usize {
        self.partial.len()
    }

    /// The memory of an incomplete message.
    pub fn capacity_bytes(&self) -> usize {
        self.partial.capacity()
    }

    /// The memory that the incomplete message will need, or 0 if that is not known yet.
    pub fn expected_bytes(&self) -> Result<usize, Status> {
        Ok(match self.header(&self.partial)? {
            Some(header) if header.compressed && header.end() > SHORT_BYTES_MAX => {
                header.end().max(ASSUMED_BYTES.min(self.size_bytes_max))
            }
            Some(header) => header.end(),
            None => 0,
        })
    }

    /// Whether the stream may end here: between messages, not inside one.
    pub fn is_between_messages(&self) -> bool {
        self.partial.is_empty() && self.piece.is_empty()
    }

    /// Makes space for `piece` in a message of `end` bytes. The capacities are `end` divided by powers of two, so the
    /// last step ends exactly at the message's length.
    fn grow(&mut self, end: usize) {
        let needed = end.min(self.partial.len() + self.piece.len());
        if needed > self.partial.capacity() {
            self.partial.reserve_exact((end >> (end / needed).ilog2()) - self.partial.len());
        }
    }

    /// Moves bytes from `piece` until `partial` has `upto` bytes or `piece` is empty.
    fn fill(&mut self, upto: usize) {
        let wanted = upto.saturating_sub(self.partial.len()).min(self.piece.len());
        self.partial.extend_from_slice(&self.piece.split_to(wanted));
    }

    /// Parses and checks the prefix, if it is complete.
    fn header(&self, bytes: &[u8]) -> Result<Option<Header>, Status> {
        let Some((prefix, _)) = bytes.split_first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let [flag, length @ ..] = *prefix;
        let length = u32::from_be_bytes(length) as usize;
        match (flag, self.compression) {
            (0, _) | (1, Compression::Gzip) => {}
            (1, Compression::Identity) => {
                let text = "grpc: compressed flag set with identity or empty encoding";
                return Err(Status::new(Code::Internal, text));
            }
            _ => {
                let text = format!("grpc: received unexpected payload format {flag}");
                return Err(Status::new(Code::Internal, text));
            }
        }
        if length > self.size_bytes_max {
            let max = self.size_bytes_max;
            let text = format!("grpc: received message larger than max ({length} vs. {max})");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        Ok(Some(Header { compressed: flag == 1, length }))
    }

    fn finish(&self, header: Header, message: Bytes) -> Message {
        assert_eq!(message.len(), header.length);
        if header.compressed {
            Message::Compressed(Box::new(Compressed::new(message, self.size_bytes_max)))
        } else {
            Message::Plain(message)
        }
    }
}

#[derive(Clone, Copy)]
struct Header {
    compressed: bool,
    length: usize,
}

impl Header {
    fn end(self) -> usize {
        PREFIX_BYTES + self.length
    }
}

/// A message in gzip: one or more members, whose contents are joined.
#[derive(Debug, PartialEq, Eq)]
pub struct Compressed {
    gzip: Bytes,
    expected_bytes: usize,
    size_bytes_max: usize,
}

impl Compressed {
    fn new(gzip: Bytes, size_bytes_max: usize) -> Compressed {
        // The last field is the length of the last member (RFC 1952, section 2.3.1).
        let declared = gzip.last_chunk().map_or(0, |field| u32::from_le_bytes(*field) as usize);
        let expected_bytes = declared.min(gzip.len().saturating_mul(RATIO_MAX)).min(size_bytes_max);
        Compressed { gzip, expected_bytes, size_bytes_max }
    }

    pub fn size_bytes(&self) -> usize {
        self.gzip.len()
    }

    /// The memory that [`Compressed::inflate`] allocates.
    pub fn expected_bytes(&self) -> usize {
        self.expected_bytes
    }

    /// Returns `None` if the message is longer than it declares. The next attempt then expects the size limit.
    pub fn inflate(&mut self) -> Result<Option<Bytes>, Status> {
        let (limit, max) = (self.expected_bytes + 1, self.size_bytes_max);
        let mut inflated = Vec::with_capacity(limit);
        let read = flate2::bufread::MultiGzDecoder::new(&self.gzip[..]).take(limit as u64).read_to_end(&mut inflated);
        net::turn::check();
        if let Err(error) = read {
            let text = format!("grpc: failed to decompress the received message: {error}");
            return Err(Status::new(Code::Internal, text));
        }
        if inflated.len() > max {
            let text = format!("grpc: received message after decompression larger than max {max}");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        self.expected_bytes = max;
        Ok((inflated.len() < limit).then(|| inflated.into_boxed_slice().into()))
    }
}

/// The prefix of an uncompressed message of at most [`MESSAGE_SENT_BYTES_MAX`].
pub fn prefix(size_bytes: usize) -> [u8; PREFIX_BYTES] {
    let [a, b, c, d] = u32::try_from(size_bytes).expect("a message is shorter than 4 GiB").to_be_bytes();
    [0, a, b, c, d]
}

/// The error for a longer message. The text is grpc-go's.
pub fn too_large(length: usize) -> Status {
    let text = format!("grpc: trying to send message larger than max ({length} vs. {MESSAGE_SENT_BYTES_MAX})");
    Status::new(Code::ResourceExhausted, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use testkit::http2::flagged;

    fn take(decoder: &mut Decoder) -> Result<Option<Bytes>, Status> {
        match decoder.take()? {
            Some(Message::Compressed(mut compressed)) => compressed.inflate(),
            Some(Message::Plain(message)) => Ok(Some(message)),
            None => Ok(None),
        }
    }

    /// The decoded messages do not depend on the boundaries of DATA frames.
    #[test]
    fn every_split_gives_the_same_messages() {
        let mut stream = flagged(0, b"first");
        stream.extend(flagged(0, b""));
        stream.extend(flagged(0, b"the third one"));
        for size in 1..=stream.len() {
            let mut decoder = Decoder::new(Compression::Identity, 100);
            let mut messages = Vec::new();
            for piece in stream.chunks(size) {
                decoder.push(Bytes::copy_from_slice(piece));
                while let Some(message) = take(&mut decoder).unwrap() {
                    messages.push(message);
                }
            }
            assert_eq!(messages, ["first", "", "the third one"], "cut at {size}");
            assert!(decoder.is_between_messages());
        }
    }

    #[test]
    fn the_buffer_of_a_long_message_follows_the_received_bytes_and_ends_at_its_length() {
        let stream = flagged(0, &vec![7; (1 << 20) + 20]);
        let mut decoder = Decoder::new(Compression::Identity, 2 << 20);
        let (most, last) = stream.split_at(stream.len() - 1);
        for piece in most.chunks(16_384) {
            decoder.push(Bytes::copy_from_slice(piece));
            assert_eq!(take(&mut decoder).unwrap(), None);
            assert!(decoder.partial.capacity() <= stream.len().min(2 * decoder.partial_bytes()));
        }
        decoder.push(Bytes::copy_from_slice(last));
        assert_eq!(take(&mut decoder).unwrap().unwrap(), stream[PREFIX_BYTES..]);
    }

    fn refused(compression: Compression, bytes: Vec<u8>) -> Status {
        let mut decoder = Decoder::new(compression, 10);
        decoder.push(Bytes::from(bytes));
        take(&mut decoder).unwrap_err()
    }

    #[test]
    fn bad_prefixes_are_refused() {
        let status = refused(Compression::Identity, flagged(0, &[0; 11]));
        assert_eq!(status.code(), Code::ResourceExhausted);
        assert_eq!(status.message(), "grpc: received message larger than max (11 vs. 10)");
        let status = refused(Compression::Identity, flagged(1, b"x"));
        assert_eq!(status.message(), "grpc: compressed flag set with identity or empty encoding");
        let status = refused(Compression::Gzip, flagged(7, b"x"));
        assert_eq!(status.message(), "grpc: received unexpected payload format 7");
        assert_eq!(refused(Compression::Gzip, flagged(1, b"no gzip")).code(), Code::Internal);
    }

    #[test]
    fn an_incomplete_message_is_detected() {
        let mut decoder = Decoder::new(Compression::Identity, 10);
        decoder.push(Bytes::from_static(&[0, 0, 0]));
        assert_eq!(take(&mut decoder).unwrap(), None);
        assert!(!decoder.is_between_messages());
    }

    #[test]
    fn gzip_is_inflated_up_to_the_limit() {
        let gzip = |plain: &[u8]| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
            encoder.write_all(plain).unwrap();
            flagged(1, &encoder.finish().unwrap())
        };
        let mut decoder = Decoder::new(Compression::Gzip, 100);
        decoder.push(Bytes::from(gzip(b"hello")));
        assert_eq!(take(&mut decoder).unwrap().unwrap(), "hello");
        decoder.push(Bytes::from(flagged(0, b"plain")));
        assert_eq!(take(&mut decoder).unwrap().unwrap(), "plain");
        decoder.push(Bytes::from(gzip(&[0; 10_000])));
        assert_eq!(take(&mut decoder).unwrap_err().code(), Code::ResourceExhausted);
    }
}

//! Frames: a header of nine bytes, then a payload (RFC 9113, section 4.1).
//!
//! This module defines only constants and layout. `connection` interprets the frames.

/// The length of a frame header.
pub const HEADER_BYTES: usize = 9;

/// The default size limit of a payload.
pub const PAYLOAD_MAX: usize = 16_384;

/// Frame types.
pub mod kind {
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const RST_STREAM: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PING: u8 = 6;
    pub const GOAWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
    pub const CONTINUATION: u8 = 9;
}

/// Frame flags. The RFC lists the frame types that each applies to.
pub mod flag {
    pub const ACK: u8 = 0x1;
    pub const END_STREAM: u8 = 0x1;
    pub const END_HEADERS: u8 = 0x4;
    pub const PADDED: u8 = 0x8;
    pub const PRIORITY: u8 = 0x20;
}

/// Identifiers in a SETTINGS frame.
pub mod setting {
    pub const HEADER_TABLE_SIZE: u16 = 1;
    pub const ENABLE_PUSH: u16 = 2;
    pub const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub const INITIAL_WINDOW_SIZE: u16 = 4;
}

/// A frame header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    /// Bytes of payload that follow.
    pub length: usize,
    pub kind: u8,
    pub flags: u8,
    /// 0 is the connection itself.
    pub stream: u32,
}

impl FrameHeader {
    /// Parses a header. The reserved bit of the stream id is ignored, as the RFC requires.
    pub fn parse(bytes: &[u8; HEADER_BYTES]) -> Self {
        let [a, b, c, kind, flags, s @ ..] = *bytes;
        Self {
            length: u32::from_be_bytes([0, a, b, c]) as usize,
            kind,
            flags,
            stream: u32::from_be_bytes(s) & 0x7fff_ffff,
        }
    }

    /// Appends the header to `out`.
    pub fn write(self, out: &mut Vec<u8>) {
        assert!(self.length <= PAYLOAD_MAX, "the payload exceeds the frame size limit");
        let [_, a, b, c] = (self.length as u32).to_be_bytes();
        out.extend_from_slice(&[a, b, c, self.kind, self.flags]);
        out.extend_from_slice(&self.stream.to_be_bytes());
    }

    /// Whether this flag is set.
    pub fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_header_round_trips() {
        let header = FrameHeader { length: 0x1234, kind: kind::HEADERS, flags: flag::END_HEADERS, stream: 0x0102_0305 };
        let mut bytes = Vec::new();
        header.write(&mut bytes);
        assert_eq!(bytes, [0, 0x12, 0x34, 1, 4, 1, 2, 3, 5]);
        assert_eq!(FrameHeader::parse(bytes.as_slice().try_into().unwrap()), header);
        bytes[5] |= 0x80;
        assert_eq!(FrameHeader::parse(bytes.as_slice().try_into().unwrap()), header, "the reserved bit is ignored");
    }
}

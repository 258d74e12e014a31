//! Reads HTTP/2 frames, and encodes frames and headers, including invalid ones that no library writes.
//!
//! It shares no code with the crate `http2`, which it tests.

use crate::wait::in_time;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The first bytes from a client.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The type of a DATA frame.
pub const DATA: u8 = 0;
/// The type of a HEADERS frame.
pub const HEADERS: u8 = 1;
/// The type of a PRIORITY frame.
pub const PRIORITY: u8 = 2;
/// The type of a RST_STREAM frame.
pub const RST_STREAM: u8 = 3;
/// The type of a SETTINGS frame.
pub const SETTINGS: u8 = 4;
/// The type of a PUSH_PROMISE frame.
pub const PUSH_PROMISE: u8 = 5;
/// The type of a PING frame.
pub const PING: u8 = 6;
/// The type of a GOAWAY frame.
pub const GOAWAY: u8 = 7;
/// The type of a WINDOW_UPDATE frame.
pub const WINDOW_UPDATE: u8 = 8;
/// The type of a CONTINUATION frame.
pub const CONTINUATION: u8 = 9;
/// The flag of the last frame of a stream.
pub const END_STREAM: u8 = 1;
/// The flag of the last frame of a header block.
pub const END_HEADERS: u8 = 4;
/// The flag of a frame with padding.
pub const PADDED: u8 = 8;
/// The flag that acknowledges SETTINGS or PING.
pub const ACK: u8 = 1;

/// RFC 9113, section 4.1.
pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = (payload.len() as u32).to_be_bytes()[1..].to_vec();
    out.extend([kind, flags]);
    out.extend(stream.to_be_bytes());
    out.extend_from_slice(payload);
    out
}

/// A WINDOW_UPDATE frame.
pub fn window(stream: u32, increment: u32) -> Vec<u8> {
    frame(WINDOW_UPDATE, 0, stream, &increment.to_be_bytes())
}

/// A string literal without the Huffman code.
pub fn string(text: &[u8]) -> Vec<u8> {
    let length = match text.len().checked_sub(127) {
        None => vec![text.len() as u8],
        Some(rest) => vec![127, rest as u8 | 0x80, (rest >> 7) as u8 | 0x80, (rest >> 14) as u8],
    };
    [&length, text].concat()
}

/// A literal field without indexing (RFC 7541, section 6.2.2).
pub fn literal(name: &str, value: &str) -> Vec<u8> {
    [vec![0], string(name.as_bytes()), string(value.as_bytes())].concat()
}

/// The preface and empty settings, with which a client starts a connection.
pub fn client_preface() -> Vec<u8> {
    [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()
}

/// The header block of a valid gRPC call.
pub fn grpc_head(path: &str) -> Vec<u8> {
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    fields.into_iter().flat_map(|(name, value)| literal(name, value)).collect()
}

/// A frame that was received.
#[derive(Debug)]
pub struct Frame {
    /// Its type, such as [`DATA`].
    pub kind: u8,
    /// Its flags.
    pub flags: u8,
    /// Its stream; 0 for the connection.
    pub stream: u32,
    /// The bytes after its header.
    pub payload: Vec<u8>,
}

/// Splits off the first frame, if it is complete. The stream id keeps its reserved bit.
pub fn split(bytes: &mut &[u8]) -> Option<Frame> {
    let (&[high, middle, low, kind, flags, stream @ ..], rest) = bytes.split_first_chunk::<9>()?;
    let (payload, rest) = rest.split_at_checked(u32::from_be_bytes([0, high, middle, low]) as usize)?;
    *bytes = rest;
    Some(Frame { kind, flags, stream: u32::from_be_bytes(stream), payload: payload.to_vec() })
}

/// Reads the next frame.
///
/// # Errors
/// If the connection ends first.
pub async fn read(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<Frame> {
    let mut head = [0; 9];
    in_time("a frame or the end of the connection", connection.read_exact(&mut head)).await?;
    let [high, middle, low, kind, flags, stream @ ..] = head;
    let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
    in_time("the rest of a frame", connection.read_exact(&mut payload)).await?;
    Ok(Frame { kind, flags, stream: u32::from_be_bytes(stream), payload })
}

//! The layout of frames (RFC 9113, sections 4 and 6), and the checks that need no state.

use crate::error::{Error, Reason};

/// The id of a stream. Clients open the odd ones in ascending order. 0 stands for the connection.
pub type StreamId = u32;

/// Whether a frame is the last that its side sends on the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndStream {
    /// More frames follow.
    No,
    /// The frame has the flag END_STREAM.
    Yes,
}

impl From<bool> for EndStream {
    fn from(is_end: bool) -> EndStream {
        if is_end { EndStream::Yes } else { EndStream::No }
    }
}

/// The first bytes that a client sends.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The length of a frame header.
pub const HEADER_BYTES: usize = 9;
/// The size limit of a payload. It is the protocol's default, and is used in both directions.
pub const PAYLOAD_BYTES_MAX: usize = 16_384;
/// The highest stream id, and the largest flow-control window.
pub const U31_MAX: u32 = 0x7fff_ffff;

/// Frame types.
pub mod kind {
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const PRIORITY: u8 = 2;
    pub const RST_STREAM: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PUSH_PROMISE: u8 = 5;
    pub const PING: u8 = 6;
    pub const GOAWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
    pub const CONTINUATION: u8 = 9;
}

/// Frame flags.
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
    pub const MAX_FRAME_SIZE: u16 = 5;
    pub const MAX_HEADER_LIST_SIZE: u16 = 6;
}

/// What the first frame of a header block says about its stream.
#[derive(Clone, Copy, Debug)]
pub struct BlockStart {
    pub stream: StreamId,
    pub is_end: bool,
    pub depends_on_itself: bool,
}

/// A frame whose length and stream id fit its type.
#[derive(Clone, Copy, Debug)]
pub enum Frame<'a> {
    /// `counted` includes the padding, as flow control does.
    Data {
        stream: StreamId,
        data: &'a [u8],
        counted: u32,
        is_end: bool,
    },
    Headers {
        start: BlockStart,
        block: &'a [u8],
        is_complete: bool,
    },
    Continuation {
        stream: StreamId,
        block: &'a [u8],
        is_complete: bool,
    },
    Priority {
        stream: StreamId,
        depends_on_itself: bool,
    },
    Reset {
        stream: StreamId,
        reason: Reason,
    },
    Settings(&'a [[u8; 6]]),
    Ping {
        payload: [u8; 8],
        is_ack: bool,
    },
    GoAway {
        last: StreamId,
        reason: Reason,
        text: &'a [u8],
    },
    WindowUpdate {
        stream: StreamId,
        increment: u32,
    },
    /// An acknowledgement of settings, or a frame of an unknown type.
    Ignored,
}

const WRONG_LENGTH: Error = Error::new(Reason::FRAME_SIZE_ERROR, "the length of a frame does not fit its type");

/// The header of a frame.
pub fn header(length: usize, kind: u8, flags: u8, stream: StreamId) -> [u8; HEADER_BYTES] {
    assert!(length <= PAYLOAD_BYTES_MAX, "the payload fits into a frame");
    let ([_, a, b, c], [d, e, f, g]) = ((length as u32).to_be_bytes(), stream.to_be_bytes());
    [a, b, c, kind, flags, d, e, f, g]
}

/// Removes the first frame from `input`. Returns `None`, and removes nothing, if the frame is incomplete.
pub fn parse<'a>(input: &mut &'a [u8]) -> Result<Option<Frame<'a>>, Error> {
    let Some((&[a, b, c, kind, flags, stream @ ..], rest)) = input.split_first_chunk::<HEADER_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes([0, a, b, c]);
    if length as usize > PAYLOAD_BYTES_MAX {
        return Err(Error::new(Reason::FRAME_SIZE_ERROR, "a frame is longer than 16384 bytes"));
    }
    let Some((payload, rest)) = rest.split_at_checked(length as usize) else { return Ok(None) };
    *input = rest;
    let stream = u31(stream);
    let has = |flag: u8| flags & flag != 0;
    Ok(Some(match kind {
        kind::DATA | kind::HEADERS | kind::PRIORITY | kind::RST_STREAM | kind::CONTINUATION if stream == 0 => {
            return Err(Error::protocol("a frame of a stream has stream id 0"));
        }
        kind::SETTINGS | kind::PING | kind::GOAWAY if stream != 0 => {
            return Err(Error::protocol("a frame of the connection has a stream id"));
        }
        kind::DATA => {
            let data = without_padding(payload, has(flag::PADDED), 0)?;
            Frame::Data { stream, data, counted: length, is_end: has(flag::END_STREAM) }
        }
        kind::HEADERS => {
            let priority_bytes = if has(flag::PRIORITY) { 5 } else { 0 };
            let (priority, block) =
                without_padding(payload, has(flag::PADDED), priority_bytes)?.split_at(priority_bytes);
            let depends_on_itself = priority.first_chunk().is_some_and(|parent| u31(*parent) == stream);
            let start = BlockStart { stream, is_end: has(flag::END_STREAM), depends_on_itself };
            Frame::Headers { start, block, is_complete: has(flag::END_HEADERS) }
        }
        kind::CONTINUATION => Frame::Continuation { stream, block: payload, is_complete: has(flag::END_HEADERS) },
        kind::PRIORITY => {
            let [parent @ .., _weight] = exactly::<5>(payload)?;
            Frame::Priority { stream, depends_on_itself: u31(parent) == stream }
        }
        kind::RST_STREAM => Frame::Reset { stream, reason: Reason(u32::from_be_bytes(exactly(payload)?)) },
        kind::SETTINGS => match (payload.as_chunks(), has(flag::ACK)) {
            (([], []), true) => Frame::Ignored,
            ((settings, []), false) => Frame::Settings(settings),
            _ => return Err(WRONG_LENGTH),
        },
        kind::PUSH_PROMISE => return Err(Error::protocol("server push is not enabled")),
        kind::PING => Frame::Ping { payload: exactly(payload)?, is_ack: has(flag::ACK) },
        kind::GOAWAY => {
            let (last, rest) = payload.split_first_chunk().ok_or(WRONG_LENGTH)?;
            let (reason, text) = rest.split_first_chunk().ok_or(WRONG_LENGTH)?;
            Frame::GoAway { last: u31(*last), reason: Reason(u32::from_be_bytes(*reason)), text }
        }
        kind::WINDOW_UPDATE => Frame::WindowUpdate { stream, increment: u31(exactly(payload)?) },
        _ => Frame::Ignored,
    }))
}

/// A number whose highest bit is reserved.
fn u31(bytes: [u8; 4]) -> u32 {
    u32::from_be_bytes(bytes) & U31_MAX
}

fn exactly<const N: usize>(payload: &[u8]) -> Result<[u8; N], Error> {
    payload.try_into().map_err(|_| WRONG_LENGTH)
}

/// The payload without its padding. At least `fixed_bytes` remain.
fn without_padding(mut payload: &[u8], is_padded: bool, fixed_bytes: usize) -> Result<&[u8], Error> {
    let padding = if is_padded { usize::from(*payload.split_off_first().ok_or(WRONG_LENGTH)?) } else { 0 };
    let variable = payload.len().checked_sub(fixed_bytes).ok_or(WRONG_LENGTH)?;
    if padding > variable {
        return Err(Error::protocol("a frame has more padding than payload"));
    }
    Ok(&payload[..payload.len() - padding])
}

//! What a connection reports about its input.

use crate::error::Reason;
use crate::frame::StreamId;

/// The result of one frame or header block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// A client has opened a stream with a well-formed request. `Connection::fields` has its headers.
    Request {
        /// The new stream.
        stream: StreamId,
        /// Whether the request has no body.
        is_end: bool,
    },
    /// The headers of a response, or trailers. `Connection::fields` has them.
    Headers {
        /// Their stream.
        stream: StreamId,
        /// Whether the peer sends nothing more on it.
        is_end: bool,
    },
    /// A part of a body. The caller must pass its length to `Connection::release` when it has consumed or discarded it,
    /// even if the stream has closed by then.
    Data {
        /// Its stream.
        stream: StreamId,
        /// The bytes, without padding.
        data: &'a [u8],
        /// Whether the peer sends nothing more on the stream.
        is_end: bool,
    },
    /// The peer has reset an open stream, or has caused a stream error. Its queued output is dropped.
    Reset {
        /// The stream, which is now closed.
        stream: StreamId,
        /// The error code that was received or sent.
        reason: Reason,
    },
    /// The peer has answered `Connection::ping`.
    Pong,
    /// The peer will close the connection. This changes no state.
    GoAway {
        /// The last stream that the peer may have processed.
        last: StreamId,
        /// The error code.
        reason: Reason,
        /// The debug data.
        text: &'a [u8],
    },
}

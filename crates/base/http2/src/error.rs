//! The error codes of HTTP/2, and the errors that end a connection.

use std::fmt;

/// The error code of a RST_STREAM or GOAWAY frame (RFC 9113, section 7). A peer may send any number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason(pub u32);

#[allow(missing_docs, reason = "the names are those of the RFC")]
impl Reason {
    pub const NO_ERROR: Reason = Reason(0);
    pub const PROTOCOL_ERROR: Reason = Reason(1);
    pub const INTERNAL_ERROR: Reason = Reason(2);
    pub const FLOW_CONTROL_ERROR: Reason = Reason(3);
    pub const STREAM_CLOSED: Reason = Reason(5);
    pub const FRAME_SIZE_ERROR: Reason = Reason(6);
    pub const REFUSED_STREAM: Reason = Reason(7);
    pub const CANCEL: Reason = Reason(8);
    pub const COMPRESSION_ERROR: Reason = Reason(9);
    pub const ENHANCE_YOUR_CALM: Reason = Reason(11);
}

/// A connection error: the peer has violated the protocol or exceeded a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Error {
    /// The code of the GOAWAY frame.
    pub reason: Reason,
    /// The debug data of that frame.
    pub text: &'static str,
}

impl Error {
    pub(crate) const fn new(reason: Reason, text: &'static str) -> Error {
        Error { reason, text }
    }

    pub(crate) const fn protocol(text: &'static str) -> Error {
        Error::new(Reason::PROTOCOL_ERROR, text)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "HTTP/2 error {}: {}", self.reason.0, self.text)
    }
}

impl std::error::Error for Error {}

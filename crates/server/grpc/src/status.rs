//! The status of a call: gRPC's seventeen codes and the two trailers that carry them.
//!
//! etcd's error messages come from the store and from the services. This file only encodes them, and defines the errors
//! of the transport.

use std::borrow::Cow;
use std::fmt;

use http2::Head;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use proto::status::CODE_NAMES;

/// gRPC's status codes, with their wire values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
#[allow(missing_docs, reason = "the names are gRPC's")]
pub enum Code {
    Ok = 0,
    Canceled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

impl Code {
    /// Every code, in the order of its number.
    pub const ALL: [Code; 17] = [
        Code::Ok,
        Code::Canceled,
        Code::Unknown,
        Code::InvalidArgument,
        Code::DeadlineExceeded,
        Code::NotFound,
        Code::AlreadyExists,
        Code::PermissionDenied,
        Code::ResourceExhausted,
        Code::FailedPrecondition,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unimplemented,
        Code::Internal,
        Code::Unavailable,
        Code::DataLoss,
        Code::Unauthenticated,
    ];

    /// The code with this number, or `Unknown` if there is none.
    pub fn from_number(number: u8) -> Code {
        Code::ALL.get(usize::from(number)).copied().unwrap_or(Code::Unknown)
    }

    /// The code of a call with this outcome.
    pub fn of<T>(outcome: &Result<T, Status>) -> Code {
        outcome.as_ref().err().map_or(Code::Ok, Status::code)
    }

    /// The name as etcd's metrics and error texts print it.
    pub fn name(self) -> &'static str {
        CODE_NAMES[self as usize]
    }
}

/// Whether a failed call may have changed something. It is not sent to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Only the code tells.
    ByCode,
    /// The call has had no effect, whatever its code.
    Impossible,
    /// The call may still take effect, whatever its code.
    Possible,
}

/// The error of a call: a code other than `Ok`, and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    code: Code,
    message: Cow<'static, str>,
    effect: Effect,
    pub(crate) is_unprocessed: bool,
    pub(crate) drains: bool,
}

impl Status {
    /// Creates an error. Panics if `code` is `Code::Ok`.
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Status {
        assert!(code != Code::Ok, "a status must have an error code");
        Status { code, message: message.into(), effect: Effect::ByCode, is_unprocessed: false, drains: false }
    }

    /// States whether the call may have changed something.
    pub fn with_effect(self, effect: Effect) -> Status {
        Status { effect, ..self }
    }

    /// Sends REFUSED_STREAM in place of this status. gRPC libraries then repeat the call, so it must have had no effect.
    pub fn unprocessed(self) -> Status {
        Status { is_unprocessed: true, ..self }
    }

    /// Also sends GOAWAY if `drains` is true. Running calls continue, and the client makes new ones on a new connection.
    pub fn draining_if(self, drains: bool) -> Status {
        Status { drains, ..self }
    }

    /// The status of a call whose client disconnected or reset the stream before the response.
    pub fn canceled() -> Status {
        Status::new(Code::Canceled, "context canceled")
    }

    /// The status of a call whose `grpc-timeout` has expired.
    pub fn deadline_exceeded() -> Status {
        Status::new(Code::DeadlineExceeded, "context deadline exceeded")
    }

    /// The code.
    pub fn code(&self) -> Code {
        self.code
    }

    /// Whether the call may have changed something.
    pub fn effect(&self) -> Effect {
        self.effect
    }

    /// The message, without percent-encoding.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Appends the code and the message to a header block.
    pub(crate) fn add_to(&self, head: Head) -> Head {
        let head = head.with("grpc-status", (self.code as u8).to_string().as_bytes());
        if self.message.is_empty() { head } else { head.with("grpc-message", &percent_encode(&self.message)) }
    }
}

impl fmt::Display for Status {
    /// Uses the format of Go's clients, which a watch's `cancel_reason` also has.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "rpc error: code = {} desc = {}", self.code.name(), self.message)
    }
}

/// gRPC's `Percent-Encoded`: `%` and all bytes outside printable ASCII become `%XX`.
fn percent_encode(message: &str) -> Vec<u8> {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    utf8_percent_encode(message, ESCAPED).to_string().into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_percent_encoded() {
        assert_eq!(percent_encode("100% of „a“\n"), b"100%25 of %E2%80%9Ea%E2%80%9C%0A");
        assert_eq!(
            Status::new(Code::PermissionDenied, "etcdserver: permission denied").to_string(),
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        );
    }

    #[test]
    fn codes_and_numbers_agree() {
        for (number, code) in Code::ALL.into_iter().enumerate() {
            assert_eq!(code as usize, number);
            assert_eq!(Code::from_number(number as u8), code);
        }
        assert_eq!(Code::from_number(200), Code::Unknown);
    }
}

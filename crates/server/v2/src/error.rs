//! The two forms of errors: those of `/v2/keys`, which have a code, and those of the other paths.

use crate::response::{self, INDEX};
use http::{Response, StatusCode};
use net::page::Body;
use store::Refusal;
use syntax::go::json::string;

/// etcd's error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    KeyNotFound = 100,
    CompareFailed = 101,
    NotFile = 102,
    NotDir = 104,
    NodeExists = 105,
    RootReadOnly = 107,
    DirNotEmpty = 108,
    Unauthorized = 110,
    PrevValueRequired = 201,
    TtlNotNumber = 202,
    IndexNotNumber = 203,
    InvalidField = 209,
    InvalidForm = 210,
    RefreshValue = 211,
    RefreshTtlRequired = 212,
    Internal = 300,
    IndexCleared = 401,
}

impl Code {
    fn status_and_message(self) -> (StatusCode, &'static str) {
        use StatusCode as S;
        match self {
            Code::KeyNotFound => (S::NOT_FOUND, "Key not found"),
            Code::CompareFailed => (S::PRECONDITION_FAILED, "Compare failed"),
            Code::NotFile => (S::FORBIDDEN, "Not a file"),
            Code::NotDir => (S::BAD_REQUEST, "Not a directory"),
            Code::NodeExists => (S::PRECONDITION_FAILED, "Key already exists"),
            Code::RootReadOnly => (S::BAD_REQUEST, "Root is read only"),
            Code::DirNotEmpty => (S::FORBIDDEN, "Directory not empty"),
            Code::Unauthorized => (S::UNAUTHORIZED, "The request requires user authentication"),
            Code::PrevValueRequired => (S::BAD_REQUEST, "PrevValue is Required in POST form"),
            Code::TtlNotNumber => (S::BAD_REQUEST, "The given TTL in POST form is not a number"),
            Code::IndexNotNumber => (S::BAD_REQUEST, "The given index in POST form is not a number"),
            Code::InvalidField => (S::BAD_REQUEST, "Invalid field"),
            Code::InvalidForm => (S::BAD_REQUEST, "Invalid POST form"),
            Code::RefreshValue => (S::BAD_REQUEST, "Value provided on refresh"),
            Code::RefreshTtlRequired => (S::BAD_REQUEST, "A TTL must be provided on refresh"),
            Code::Internal => (S::INTERNAL_SERVER_ERROR, "Raft Internal Error"),
            Code::IndexCleared => (S::BAD_REQUEST, "The event in requested index is outdated and cleared"),
        }
    }
}

/// The error of a request for keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub code: Code,
    cause: Vec<u8>,
    /// The revision of the keys that caused the error, or 0.
    index: i64,
}

impl Error {
    pub fn new(code: Code, cause: impl Into<Vec<u8>>) -> Error {
        Error { code, cause: cause.into(), index: 0 }
    }

    /// The only refusal of a caller. It does not tell a wrong password from a missing permission.
    pub fn unauthorized() -> Error {
        Error::new(Code::Unauthorized, "Insufficient credentials")
    }

    /// Sets the index, unless the caller is refused.
    pub fn at(self, index: i64) -> Error {
        if self.code == Code::Unauthorized { self } else { Error { index, ..self } }
    }

    pub fn response(&self) -> Response<Body> {
        let (code, index, (status, message)) = (self.code as u16, self.index, self.code.status_and_message());
        let cause = if self.cause.is_empty() { String::new() } else { format!(r#""cause":{},"#, string(&self.cause)) };
        let text = format!(r#"{{"errorCode":{code},"message":"{message}",{cause}"index":{index}}}"#);
        let mut response = response::json(status, text + "\n");
        response.headers_mut().insert(INDEX, index.into());
        response
    }
}

impl From<node::Error> for Error {
    fn from(error: node::Error) -> Error {
        // After status 500, clients repeat a request at the other members.
        let is_invalid = matches!(error, node::Error::Refused(Refusal::RequestTooLarge));
        Error::new(if is_invalid { Code::InvalidField } else { Code::Internal }, error.to_string())
    }
}

/// The error of a request for members or statistics.
pub(crate) struct Failure {
    status: StatusCode,
    message: Vec<u8>,
}

impl Failure {
    pub fn new(status: StatusCode, message: impl Into<Vec<u8>>) -> Failure {
        Failure { status, message: message.into() }
    }

    pub fn response(&self) -> Response<Body> {
        response::json(self.status, format!(r#"{{"message":{}}}"#, string(&self.message)))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(error.code.status_and_message().0, error.cause)
    }
}

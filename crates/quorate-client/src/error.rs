//! Errors, with the same messages as etcd's client.
//!
//! Scripts match on error messages, so [`Error`] prints what etcd's client prints: the bare message if etcd knows it,
//! and `rpc error: code = … desc = …` otherwise.

use std::fmt;
use std::path::Path;

use proto::status::{CODE_NAMES, LEADERLESS, NO_CONNECTION, STALLED, STARTING};
use tls::SetupError;
use tokio::time::Instant;
pub use tonic::Code;

use crate::cause::{Cause, innermost};
use crate::error_kind::{ErrorKind, LEADERSHIP_LOST, SESSION_LOST, known};

/// A result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from a call or from creating a client.
///
/// Match on [`Error::kind`], and ask [`Error::is_outcome_unknown`] before you repeat a write. The variants have the
/// details. [`source`](std::error::Error::source) leads to the underlying error of a file, a socket or a connection, if
/// there is one. Comparisons ignore it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// The configuration or an argument is invalid.
    Config(ConfigError),
    /// The TLS files cannot be used.
    Tls(TlsError),
    /// The call timed out.
    #[non_exhaustive]
    Deadline {
        /// The endpoints that failed.
        troubles: Vec<Trouble>,
    },
    /// An error from a member or from the transport.
    Status(Status),
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Config(error) => write!(out, "{error}"),
            Error::Tls(error) => write!(out, "{error}"),
            Error::Deadline { .. } => out.write_str("context deadline exceeded"),
            Error::Status(status) => write!(out, "{status}"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Config(error) => error.source(),
            Error::Tls(error) => error.source(),
            Error::Deadline { troubles } => troubles.iter().find_map(Trouble::source),
            Error::Status(status) => status.source.get(),
        }
    }
}

impl PartialEq for Error {
    fn eq(&self, other: &Error) -> bool {
        match (self, other) {
            (Error::Config(one), Error::Config(other)) => one == other,
            (Error::Tls(one), Error::Tls(other)) => one.to_string() == other.to_string(),
            (Error::Deadline { troubles: one }, Error::Deadline { troubles: other }) => one == other,
            (Error::Status(one), Error::Status(other)) => one == other,
            (Error::Config(_) | Error::Tls(_) | Error::Deadline { .. } | Error::Status(_), _) => false,
        }
    }
}

impl Eq for Error {}

/// Why a certificate, a key or a file of authorities cannot be used.
#[derive(Clone, Debug)]
pub struct TlsError(pub(crate) SetupError);

impl TlsError {
    /// The file that has the problem. If a key does not belong to its certificate, this is the key.
    pub fn path(&self) -> Option<&Path> {
        match &self.0 {
            SetupError::Io { path, .. }
            | SetupError::Invalid { path, .. }
            | SetupError::KeyMismatch { key: path, .. } => Some(path),
            _ => None,
        }
    }
}

impl fmt::Display for TlsError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

impl std::error::Error for TlsError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.0 {
            // Without the `Arc`, a caller can downcast it to `io::Error`.
            SetupError::Io { source, .. } => Some(&**source),
            error => error.source(),
        }
    }
}

/// Why the client has refused a setting or an argument.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The list of endpoints is empty.
    #[error("etcdclient: no available endpoints")]
    NoEndpoints,
    /// An endpoint is malformed.
    #[error("bad endpoint {endpoint:?}: {reason}")]
    #[non_exhaustive]
    Endpoint {
        /// The endpoint as given.
        endpoint: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The client was created outside a tokio runtime.
    #[error("a client must be created inside a tokio runtime")]
    NoRuntime,
    /// The token cannot be sent in a header.
    #[error("the auth token is not printable ASCII")]
    Token,
    /// An argument of a call is invalid, such as a peer URL. The text says why.
    #[error("{0}")]
    Argument(String),
}

/// The last failure of an endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    /// The endpoint as given.
    pub endpoint: String,
    /// Whether a member responded. If so, `reason` is its error message.
    pub answered: bool,
    /// Why the last attempt failed.
    pub reason: String,
    pub(crate) source: Cause,
}

impl Trouble {
    /// An endpoint that has not responded. Only Quorate's own programs need this.
    #[doc(hidden)]
    pub fn unanswered(endpoint: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { endpoint: endpoint.into(), answered: false, reason: reason.into(), source: Cause::default() }
    }

    /// A member that has responded with an error. Only Quorate's own programs need this.
    #[doc(hidden)]
    pub fn refused(endpoint: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { answered: true, ..Self::unanswered(endpoint, reason) }
    }

    /// The underlying error of the socket or the connection, if there is one.
    pub fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.get()
    }
}

/// A gRPC code with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The code, corrected where etcd sends a wrong one for a known message.
    pub code: Code,
    /// The message as received.
    pub message: String,
    pub(crate) source: Cause,
}

impl Status {
    /// Creates a status with this code and message.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), source: Cause::default() }
    }

    /// Whether the message is one that etcd's client has a typed error for.
    pub fn is_known(&self) -> bool {
        known(&self.message).is_some()
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_known() || matches!(&*self.message, SESSION_LOST | LEADERSHIP_LOST) {
            return out.write_str(&self.message);
        }
        let code = code_name(self.code);
        write!(out, "rpc error: code = {code} desc = {}", self.message)
    }
}

impl Error {
    /// The error of a timeout, for a program that sets its own. [`Client::troubles`](crate::Client::troubles) has the
    /// endpoints that failed.
    pub fn timed_out(troubles: Vec<Trouble>) -> Self {
        Error::Deadline { troubles }
    }

    /// The cause, for matching without text.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Config(_) | Error::Tls(_) => ErrorKind::Config,
            Error::Deadline { .. } => ErrorKind::Timeout,
            Error::Status(status) => ErrorKind::of(status.code, &status.message),
        }
    }

    /// Whether the put, delete or transaction that failed may have been applied, or may still be. Otherwise it has had
    /// no effect. In doubt the outcome counts as unknown, as after every timeout.
    pub fn is_outcome_unknown(&self) -> bool {
        match self.kind() {
            ErrorKind::Config | ErrorKind::NotReady | ErrorKind::LeadershipLost => false,
            // etcd can apply the write that exceeds the quota, and still return the error.
            ErrorKind::Timeout | ErrorKind::Unavailable | ErrorKind::NoSpace | ErrorKind::Corrupt => true,
            // A code alone proves nothing: an intermediary or a stream reset can produce it after the write.
            _ => !matches!(self, Error::Status(status) if status.is_known()),
        }
    }

    /// The code of the failure; None when no call was made.
    pub fn code(&self) -> Option<Code> {
        match self {
            Error::Config(_) | Error::Tls(_) => None,
            Error::Deadline { .. } => Some(Code::DeadlineExceeded),
            Error::Status(status) => Some(status.code),
        }
    }

    /// Whether the error is a status with exactly this message.
    pub fn has_message(&self, message: &str) -> bool {
        matches!(self, Error::Status(status) if status.message == message)
    }

    /// Whether a login has failed because the user has no password. etcd's client has no typed error for this either.
    #[doc(hidden)]
    pub fn is_user_without_password(&self) -> bool {
        self.has_message("auth: authentication failed, password was given for no password user")
    }

    pub(crate) fn bad_endpoint(endpoint: &str, reason: impl fmt::Display) -> Self {
        Error::Config(ConfigError::Endpoint { endpoint: endpoint.to_owned(), reason: reason.to_string() })
    }

    pub(crate) fn bad_argument(message: impl Into<String>) -> Self {
        Error::Config(ConfigError::Argument(message.into()))
    }

    pub(crate) fn session_lost() -> Self {
        Error::Status(Status::new(Code::FailedPrecondition, SESSION_LOST))
    }

    /// A timeout without details about endpoints.
    pub(crate) fn deadline() -> Self {
        Error::Deadline { troubles: Vec::new() }
    }

    /// Converts a transport status. A timeout becomes [`Error::Deadline`], whether the member or the client detected
    /// it.
    pub(crate) fn from_transport(status: &tonic::Status, deadline: Option<Instant>) -> Self {
        let is_expired = deadline.is_some_and(|at| Instant::now() >= at);
        // A member reports a proposal timeout with the code Unknown.
        let is_reported = status.message() == "context deadline exceeded";
        if is_expired && (is_reported || matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled)) {
            return Error::deadline();
        }
        if let Some((size, max)) = too_large_to_read(status) {
            let message = format!("grpc: received message larger than max ({size} vs. {max})");
            return Error::Status(Status::new(Code::ResourceExhausted, message));
        }
        let (code, message) = (corrected_code(status), status.message().to_owned());
        Error::Status(Status { code, message, source: Cause::of_status(status) })
    }
}

/// Whether the server guarantees that it has not processed the call and never will: by a GOAWAY that excludes the
/// stream, or by REFUSED_STREAM. `None` if the server sent no HTTP/2 error for the stream.
///
/// The h2 crate reports a GOAWAY error only to the excluded streams.
pub(crate) fn reported_unprocessed(status: &tonic::Status) -> Option<bool> {
    let error = http2_error(status).filter(|error| error.is_remote())?;
    Some(error.is_go_away() || error.reason() == Some(h2::Reason::REFUSED_STREAM))
}

/// The reason, if a member that is not ready has refused the call without processing it.
pub(crate) fn not_ready(status: &tonic::Status) -> Option<&str> {
    match (status.code(), status.message()) {
        (Code::Unavailable, reason @ (STARTING | STALLED | LEADERLESS)) => Some(reason),
        (Code::Unavailable, NO_CONNECTION) => Some("etcdserver: member is not ready"),
        _ => None,
    }
}

/// Whether only the call's stream was refused, and the connection is still usable.
pub(crate) fn is_stream_refused(status: &tonic::Status) -> bool {
    reported_unprocessed(status) == Some(true) && is_stream_reset(status)
}

/// Whether only the call's stream has ended.
pub(crate) fn is_stream_reset(status: &tonic::Status) -> bool {
    http2_error(status).is_some_and(h2::Error::is_reset)
}

fn http2_error(status: &tonic::Status) -> Option<&h2::Error> {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        source = error.source();
    }
    None
}

/// The connection error, if the status was created by the local transport.
pub(crate) fn connection_error(status: &tonic::Status) -> Option<String> {
    let source = std::error::Error::source(status)?;
    let is_shutdown = http2_error(status)
        .is_some_and(|error| error.is_remote() && error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR));
    Some(if is_shutdown { "it is shutting down".to_owned() } else { innermost(source) })
}

/// Extracts size and limit from tonic's error for an oversized response, which differs from Go's.
fn too_large_to_read(status: &tonic::Status) -> Option<(&str, &str)> {
    let sizes = status.message().strip_prefix("Error, decoded message length too large: found ")?;
    sizes.strip_suffix(" bytes")?.split_once(" bytes, the limit is: ")
}

/// The code a caller should see.
fn corrected_code(status: &tonic::Status) -> Code {
    // The server sends these two without a code of their own.
    match status.message() {
        "etcdserver: too many requests" => return Code::ResourceExhausted,
        "etcdserver: re-configuration failed due to not enough started members" => {
            return Code::FailedPrecondition;
        }
        _ => {}
    }
    // A status with a source is a local connection error. As in Go, only the reset of a stream has other codes.
    let is_local = std::error::Error::source(status).is_some();
    let is_truncated = TRUNCATED.iter().any(|start| status.message().starts_with(start));
    match status.code() {
        Code::Unknown | Code::Cancelled | Code::Internal if is_local || is_truncated => Code::Unavailable,
        _ if is_local && !is_stream_reset(status) => Code::Unavailable,
        code => code,
    }
}

/// tonic's messages for a response that ends without a status: between two messages, and within one.
const TRUNCATED: [&str; 2] = ["protocol error: missing grpc-status trailer", "Unexpected EOF decoding stream"];

/// The code as Go prints it.
fn code_name(code: Code) -> &'static str {
    CODE_NAMES[code as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error_kind::COMPACTED;

    #[test]
    fn only_refusals_count_as_not_applied() {
        for (code, message, kind, is_unknown) in [
            (Code::Unavailable, "connection error: host:1: refused", ErrorKind::Unavailable, true),
            (Code::Unavailable, STARTING, ErrorKind::NotReady, false),
            (Code::Unavailable, "etcdserver: no leader", ErrorKind::NoLeader, false),
            (Code::Unavailable, "connection error", ErrorKind::Unavailable, true),
            (Code::Unavailable, "connection error: desc = \"EOF\"", ErrorKind::Unavailable, true),
            (Code::Unavailable, "etcdserver: server stopped", ErrorKind::Unavailable, true),
            (Code::Unknown, "context deadline exceeded", ErrorKind::Timeout, true),
            (Code::ResourceExhausted, "grpc: received message larger than max", ErrorKind::MessageTooLarge, true),
            (Code::Internal, "something new", ErrorKind::Other, true),
        ] {
            let error = Error::Status(Status::new(code, message));
            assert_eq!((error.kind(), error.is_outcome_unknown()), (kind, is_unknown), "{message}");
        }
    }

    #[test]
    fn known_messages_print_bare_and_others_with_their_code() {
        let known = Status::new(Code::OutOfRange, COMPACTED);
        assert_eq!(known.to_string(), COMPACTED);
        let other = Status::new(Code::Unknown, "not a primary lessor");
        assert_eq!(other.to_string(), "rpc error: code = Unknown desc = not a primary lessor");
    }

    #[test]
    fn known_messages_get_the_correct_code() {
        let error = Error::from_transport(&tonic::Status::unknown("etcdserver: too many requests"), None);
        assert_eq!(error.code(), Some(Code::ResourceExhausted));
    }

    #[test]
    fn all_timeouts_become_deadline_errors() {
        let is_expired = Some(Instant::now());
        for status in [
            tonic::Status::deadline_exceeded("context deadline exceeded"),
            tonic::Status::unknown("context deadline exceeded"),
            tonic::Status::cancelled("Timeout expired"),
        ] {
            let error = Error::from_transport(&status, is_expired);
            assert_eq!(error, Error::deadline());
        }
        let early = Error::from_transport(&tonic::Status::cancelled("context canceled"), None);
        assert_eq!(early.code(), Some(Code::Cancelled));
    }
}

//! Errors of requests, and the messages and exit codes of etcdctl 3.4.

use std::fmt::{self, Display};

use cmdline::fail::{Exit, Failure};
use cmdline::out;

/// The exit code after a failed request.
pub const SERVER_ERROR: Exit = Exit::Program(4);
/// The exit code of `cluster-health` if a member is not healthy.
pub const NOT_HEALTHY: Exit = Exit::Program(5);

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// No socket could be opened.
    Unreachable(String),
    /// The TLS handshake failed.
    Tls(String),
    /// The endpoint did not respond within `--timeout`.
    Slow(String),
    /// This endpoint does not know the paths below `/v2`.
    Disabled(String),
    /// This endpoint does not serve API version 2 while its cluster has members of etcd.
    MixedCluster(String),
    /// The server has refused a request about a key.
    Refused { code: u64, message: String, cause: String, index: u64 },
    /// Every endpoint failed.
    Cluster(Vec<Error>),
    /// `--total-timeout` has passed.
    Deadline,
    /// Any other error.
    Other(String),
}

impl Error {
    /// Whether no server could be reached in time.
    pub fn is_connection(&self) -> bool {
        match self {
            Error::Cluster(errors) => errors.iter().all(Error::is_connection),
            error => matches!(error, Error::Unreachable(_) | Error::Deadline),
        }
    }

    /// The error of a response that cannot be parsed.
    pub fn invalid_json() -> Error {
        let text = "client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint";
        Error::Other(text.to_owned())
    }
}

impl Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Unreachable(text) | Error::Tls(text) | Error::Other(text) => out.write_str(text),
            Error::Disabled(endpoint) => {
                write!(out, "{endpoint} does not serve API version 2. Start the members with --enable-v2")
            }
            Error::MixedCluster(endpoint) => write!(out, "{endpoint}: {}", v2keys::MIXED_CLUSTER),
            Error::Refused { code, message, cause, index } => write!(out, "{code}: {message} ({cause}) [{index}]"),
            Error::Slow(endpoint) => write!(out, "client: endpoint {endpoint} exceeded header timeout"),
            Error::Deadline => out.write_str("context deadline exceeded"),
            Error::Cluster(errors) => {
                write!(out, "client: etcd cluster is unavailable or misconfigured{}", numbered("; ", errors))
            }
        }
    }
}

fn numbered(prefix: &str, errors: &[Error]) -> String {
    errors.iter().enumerate().map(|(number, error)| format!("{prefix}error #{number}: {error}\n")).collect()
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match &error {
            Error::Cluster(errors) => failure(SERVER_ERROR, format!("{error}\n{}", numbered("", errors))),
            _ => failure(SERVER_ERROR, error),
        }
    }
}

/// A failure that prints `Error:`, two spaces and the text.
pub fn failure(exit: Exit, text: impl Display) -> Failure {
    Failure::new(exit, format!(" {text}"))
}

/// Prints the text without `Error:`, and returns a failure with the exit code 1.
pub fn refusal(text: impl Display) -> Failure {
    out::error_line(format_args!("{text}"));
    Failure::silent(Exit::Error)
}

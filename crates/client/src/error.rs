//! Errors whose variants and fields are all public.

use std::fmt;

use quorate_client::{self as new, Code, ConfigError, ErrorKind};

/// A result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from a call or from creating a client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The configuration or an argument is invalid.
    #[error("{0}")]
    Config(String),
    /// The TLS files cannot be used.
    #[error("{0}")]
    Tls(String),
    /// The call timed out.
    #[error("context deadline exceeded")]
    Deadline {
        /// The endpoints that failed.
        troubles: Vec<Trouble>,
    },
    /// An error from a member or from the transport.
    #[error("{0}")]
    Status(Status),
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
}

/// A gRPC code with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The code, corrected where etcd sends a wrong one for a known message.
    pub code: Code,
    /// The message as received.
    pub message: String,
}

impl Status {
    /// Creates a status with this code and message.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// Whether the message is one that etcd's client has a typed error for.
    pub fn is_known(&self) -> bool {
        new::Status::from(self.clone()).is_known()
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&new::Status::from(self.clone()), out)
    }
}

impl Error {
    /// See [`quorate_client::Error::kind`].
    pub fn kind(&self) -> ErrorKind {
        self.to_new().kind()
    }

    /// See [`quorate_client::Error::is_outcome_unknown`].
    pub fn is_outcome_unknown(&self) -> bool {
        self.to_new().is_outcome_unknown()
    }

    /// See [`quorate_client::Error::code`].
    pub fn code(&self) -> Option<Code> {
        self.to_new().code()
    }

    /// See [`quorate_client::Error::has_message`].
    pub fn has_message(&self, message: &str) -> bool {
        self.to_new().has_message(message)
    }

    /// An alias of [`Error::has_message`].
    #[deprecated(note = "use `has_message`")]
    pub fn says(&self, message: &str) -> bool {
        self.has_message(message)
    }

    fn to_new(&self) -> new::Error {
        self.clone().into()
    }
}

/// The source is dropped.
///
/// `Error` must implement `From` for no other type. Only then does `async { call().await?; Ok(()) }.await?` compile
/// without a type annotation.
#[expect(clippy::from_over_into, reason = "`From` would break type inference")]
impl Into<Error> for new::Error {
    fn into(self) -> Error {
        match self {
            new::Error::Tls(_) => Error::Tls(self.to_string()),
            new::Error::Deadline { troubles, .. } => {
                Error::Deadline { troubles: troubles.into_iter().map(Into::into).collect() }
            }
            new::Error::Status(status) => Error::Status(Status::new(status.code, status.message)),
            _ => Error::Config(self.to_string()),
        }
    }
}

/// The message, the kind and the code stay the same. `Config` and `Tls` have only a text, so both become
/// [`ConfigError::Argument`].
impl From<Error> for new::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Config(text) | Error::Tls(text) => Self::Config(ConfigError::Argument(text)),
            Error::Deadline { troubles } => Self::timed_out(troubles.into_iter().map(Into::into).collect()),
            Error::Status(status) => Self::Status(status.into()),
        }
    }
}

impl From<Status> for new::Status {
    fn from(status: Status) -> Self {
        Self::new(status.code, status.message)
    }
}

impl From<new::Trouble> for Trouble {
    fn from(trouble: new::Trouble) -> Self {
        Self { endpoint: trouble.endpoint, answered: trouble.answered, reason: trouble.reason }
    }
}

impl From<Trouble> for new::Trouble {
    fn from(trouble: Trouble) -> Self {
        let new = if trouble.answered { Self::refused } else { Self::unanswered };
        new(trouble.endpoint, trouble.reason)
    }
}

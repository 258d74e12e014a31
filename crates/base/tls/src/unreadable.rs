//! The error for files that cannot be parsed.

/// A malformed certificate, PEM file or revocation list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct Unreadable {
    cause: String,
}

impl Unreadable {
    pub(crate) fn new(cause: impl Into<String>) -> Unreadable {
        Unreadable { cause: cause.into() }
    }

    /// Prefixes the error with the name of the malformed part.
    pub(crate) fn within(self, part: &str) -> Unreadable {
        Unreadable { cause: format!("{part}: {}", self.cause) }
    }
}

//! The error of this crate's parsers.

/// A text does not have the expected form. The message is that of etcd or Go.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(pub(crate) String);

impl From<ParseError> for String {
    fn from(error: ParseError) -> String {
        error.0
    }
}

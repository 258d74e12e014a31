//! Why a text is not a value of its flag. The messages are Go's and etcd's.

use syntax::ParseError;
use syntax::go::number::Invalid;

/// The variants differ in how the message for a configuration file continues after the value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// A malformed number, boolean or duration.
    #[error("parse error")]
    Syntax,
    /// The value is not among the allowed ones. The text is the rest of the sentence.
    #[error("invalid value {0}")]
    Unexpected(String),
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

impl From<Invalid> for ValueError {
    fn from(invalid: Invalid) -> ValueError {
        match invalid {
            Invalid::Syntax => ValueError::Syntax,
            Invalid::Range => ValueError::Other(invalid.to_string()),
        }
    }
}

impl From<ParseError> for ValueError {
    fn from(error: ParseError) -> ValueError {
        ValueError::Other(error.into())
    }
}

//! The errors of this crate.

use syntax::go::quote;

/// The length of a label in RFC 1123.
pub(super) const NAME_BYTES_MAX: usize = 63;

pub(super) type Result<T> = std::result::Result<T, Error>;

/// Why a restore cannot be prepared.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No namespace can have this name.
    #[error(
        "{} is not the name of a namespace: give up to {} lower-case letters, digits and dashes",
        quote(.0),
        NAME_BYTES_MAX
    )]
    Name(Vec<u8>),
    /// The Namespace cannot return to the given revision, or there is no default for it.
    #[error("{problem}{advice}")]
    Revision {
        /// The state of the Namespace.
        problem: String,
        /// A further sentence on how to find a usable revision. It may be empty.
        advice: String,
    },
    /// The Namespace is missing, and the plan does not restore it.
    #[error("the Namespace cannot return, so nothing is written: {reason}")]
    NotRestorable {
        /// As in [`Plan::not_restored`](crate::namespace::Plan::not_restored).
        reason: String,
    },
    /// The Namespace is Terminating, and no plan can be made either.
    #[error("{refusal}. There is no preview: {reason}")]
    Terminating {
        /// As in [`Plan::refusal`](crate::namespace::Plan::refusal).
        refusal: String,
        /// Why there is no plan.
        reason: String,
    },
    /// The cluster or the archive cannot be read.
    #[error(transparent)]
    Read(#[from] crate::Error),
}

impl From<quorate_client::Error> for Error {
    fn from(error: quorate_client::Error) -> Error {
        Error::Read(error.into())
    }
}

impl From<archive::Error> for Error {
    fn from(error: archive::Error) -> Error {
        Error::Read(error.into())
    }
}

//! The errors and warnings of reading.

use std::fmt;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why an earlier state cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// The archive cannot be read.
    #[error(transparent)]
    Archive(#[from] archive::Error),
    /// The cluster has not reached the revision.
    #[error("revision {revision} does not exist yet")]
    FutureRevision {
        /// The requested revision.
        revision: i64,
    },
    /// The revision was compacted before the first read.
    #[error("revision {revision} has been compacted")]
    Compacted {
        /// The requested revision.
        revision: i64,
        /// The oldest revision that can be requested instead.
        oldest: i64,
    },
    /// A listing or a watch cannot be read to its end.
    #[error(transparent)]
    Reading(changes::Error),
}

impl From<changes::Error> for Error {
    fn from(error: changes::Error) -> Error {
        match error {
            changes::Error::Client(error) => Error::Client(error),
            other => Error::Reading(other),
        }
    }
}

impl Error {
    /// For `map_err`: converts the errors of a listing at this revision.
    pub fn while_listing(revision: i64) -> impl Fn(quorate_client::Error) -> Error + Copy {
        move |error| changes::Error::while_listing(revision)(error).into()
    }
}

/// What the user should know about a state that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// One of [`archive::read::Point::warnings`].
    Archive(String),
    /// The keys are about to be written to another cluster than they are from.
    OtherCluster {
        /// The id of the cluster in the archive.
        archived: u64,
        /// The id of the cluster that the client reaches.
        running: u64,
    },
}

impl fmt::Display for Warning {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Archive(text) => out.write_str(text),
            Warning::OtherCluster { archived, running } => {
                write!(out, "the archive is of the cluster {archived:x}, but this is the cluster {running:x}")
            }
        }
    }
}

/// Receives each warning when it arises.
pub type Warn<'a> = &'a dyn Fn(Warning);

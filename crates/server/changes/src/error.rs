//! Why there is no plan.

use quorate_client::ErrorKind;

use crate::guards::Refusal;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why there is no plan.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// The changes are probably not what the user wants.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The revision was compacted between two pages of a listing.
    #[error("revision {revision} has been compacted while it was read; run the command again")]
    CompactedMeanwhile {
        /// The revision of the listing.
        revision: i64,
    },
    /// The history that an undo needs was compacted.
    #[error("revision {revision} has been compacted, so the cluster no longer has the earlier values")]
    Compacted {
        /// The revision before the first txn.
        revision: i64,
    },
    /// An undo does not fit the memory that it may use.
    #[error("these changes are too large to be undone here")]
    TooLarge,
    /// The txns of a record are not in the cluster's history.
    #[error("these changes were made in another cluster, or before this one was restored")]
    OtherHistory,
    /// The watch that reads a history has ended before the last version.
    #[error("the watch has ended early")]
    WatchEnded,
}

impl Error {
    /// For `map_err`: converts the errors of a listing at this revision.
    pub fn while_listing(revision: i64) -> impl Fn(quorate_client::Error) -> Error + Copy {
        move |error| match error.kind() {
            ErrorKind::Compacted => Error::CompactedMeanwhile { revision },
            _ => error.into(),
        }
    }
}

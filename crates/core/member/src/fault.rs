//! Why a member must stop: its disk, its data or an invariant has failed.

use thiserror::Error;

/// What to do with data that cannot be used. It may be the last copy.
pub const REPAIR_ADVICE: &str = "do not delete this data. If a majority runs without this member, move the directory \
    aside; the member must be removed and added again. Otherwise continue with another member's data or a backup \
    (docs/guides/repair.md, \"A damaged log\")";

/// What to do when a part of a member's data is gone.
pub const LOSS_ADVICE: &str = "If the other members have a majority, replace this member (docs/guides/repair.md, \"A member has \
    lost its data\"). Otherwise continue with another member's data (\"The majority is lost\"), or, as for a single \
    member, restore a backup";

/// A fatal error. The process reports it and exits; a restart recovers from the log.
#[derive(Debug, Error)]
pub enum Fault {
    /// The revision log or the state it holds.
    #[error(transparent)]
    Store(#[from] store::Fault),
    /// The write-ahead log could not be read or written.
    #[error("write-ahead log {}", disk::path_and_reason(path, source))]
    Log {
        /// File or directory, relative to the data directory.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// Another file of the data directory could not be read or written.
    #[error("{}", disk::path_and_reason(path, source))]
    File {
        /// File or directory, relative to the data directory.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The write-ahead log is damaged in a place that a crash cannot explain.
    #[error("write-ahead log is corrupt: {0}")]
    Corrupt(String),
    /// A segment of the write-ahead log cannot be read.
    #[error("write-ahead log {0}")]
    Segment(#[from] disk::SegmentError),
    /// The two logs of this member do not belong together.
    #[error("{0}")]
    Mismatch(String),
}

impl Fault {
    /// A part of the data is missing, or does not match the rest. Appends [`REPAIR_ADVICE`].
    pub(crate) fn incomplete(what: &str) -> Fault {
        Fault::Mismatch(format!("{what}; {REPAIR_ADVICE}"))
    }

    /// Returns the path and the reason, if this is an I/O error.
    pub fn disk_error(&self) -> Option<disk::PathAndReason<'_>> {
        match self {
            Fault::Store(fault) => fault.io_error(),
            Fault::Log { path, source }
            | Fault::File { path, source }
            | Fault::Segment(disk::SegmentError::Io { file: path, source }) => {
                Some(disk::path_and_reason(path, source))
            }
            _ => None,
        }
    }

    /// Whether a file is corrupt. The message of such a fault needs [`REPAIR_ADVICE`].
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Fault::Corrupt(_)
                | Fault::Segment(disk::SegmentError::Corrupt { .. })
                | Fault::Store(store::Fault::Corrupt { .. })
        )
    }

    /// Whether the disk is full or over its quota. Nothing was written, and the write may be retried.
    pub fn is_full(&self) -> bool {
        match self {
            Fault::Store(fault) => fault.is_full(),
            Fault::Log { source, .. } | Fault::File { source, .. } => disk::is_full(source),
            _ => false,
        }
    }
}

//! Why a member must stop: its disk, its data or an invariant has failed.

use thiserror::Error;

/// What to do with data that cannot be used. It may be the last copy.
pub const REPAIR_ADVICE: &str = "do not delete this data. If a majority runs without this member, move the directory \
    aside; the member must be removed and added again. Otherwise continue with another member's data or a backup \
    (docs/guides/repair.md, \"A damaged log\")";

/// What to do when a part of a member's data is gone.
pub const LOSS_ADVICE: &str = "If the other members have a majority, replace this member (docs/guides/repair.md, \"A member has \
    lost its data\"). Otherwise continue with another member's data (\"The majority is lost\"), or, as for a single \
    member, salvage what is left (\"Salvage\") or restore a backup";

/// What has happened to a member with [`Fault::RolledBack`].
pub const ROLLBACK_CAUSE: &str =
    "lacks entries that it has acknowledged: its data was rolled back to an older copy, or its disk has lost writes";

/// What to do after [`Fault::RolledBack`].
pub const ROLLBACK_ADVICE: &str = "If a majority runs, a restart with --auto-rejoin on all members replaces it; or see \
    docs/guides/repair.md, \"A member has lost its data\". If this is the last copy, start it with --force-new-cluster. \
    To roll back the whole cluster, see docs/guides/repair.md, \"A disk was rolled back\"";

/// A fatal error. The member reports it and stops; a restart recovers from the log.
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
    #[error("write-ahead log is corrupt: {what}")]
    Corrupt {
        /// File or directory, relative to the data directory.
        path: String,
        /// A description of the problem.
        what: String,
    },
    /// A segment of the write-ahead log cannot be read.
    #[error("write-ahead log {0}")]
    Segment(#[from] disk::SegmentError),
    /// A part of the data is missing, or does not match the rest.
    #[error("{what}; {REPAIR_ADVICE}")]
    Incomplete {
        /// The part, relative to the data directory. It is the parent of both logs if either may be the wrong one.
        path: String,
        /// A description of the problem.
        what: String,
    },
    /// The member lacks entries that it has acknowledged.
    #[error("member {id:x} {ROLLBACK_CAUSE}. {ROLLBACK_ADVICE}")]
    RolledBack {
        /// The member id.
        id: u64,
    },
    /// A new cluster is forced with a member that is not in its own member list.
    #[error(
        "member {id:x} {}, so --force-new-cluster cannot continue with it: use the data directory of another member, \
         or move this one aside and restore a snapshot",
        if *is_removed { "was removed from its cluster" } else { "has not received its cluster's data yet" }
    )]
    NotMember {
        /// The member id.
        id: u64,
        /// Whether it was in the list earlier.
        is_removed: bool,
    },
    /// The data is not in the state that an operation needs.
    #[error("{0}")]
    Mismatch(String),
}

impl Fault {
    pub(crate) fn corrupt(path: &str, what: String) -> Fault {
        Fault::Corrupt { path: path.to_owned(), what }
    }

    pub(crate) fn incomplete(path: &str, what: String) -> Fault {
        Fault::Incomplete { path: path.to_owned(), what }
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

    /// Whether a file is corrupt. The message of such a fault needs advice on how to repair it.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Fault::Corrupt { .. }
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

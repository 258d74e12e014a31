//! Fatal errors: a disk failure, corrupt data, or an entry that this version cannot apply.
//!
//! A fault is never a response to a client and is never replicated. A caller that gets one from [`Store`](crate::Store)
//! must stop, because the store's memory may be ahead of its disk. A restart recovers from the write-ahead log.

use std::io;

use disk::SegmentError;

/// Called with the error when the disk is full. Waits for a while and returns whether to retry.
pub type WaitForSpace = Box<dyn FnMut(&Fault) -> bool + Send>;

/// Why this member cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// An I/O error.
    #[error("{}", disk::path_and_reason(file, source))]
    Disk {
        /// The file or directory.
        file: String,
        /// The underlying error.
        source: io::Error,
    },
    /// Stored data is corrupt.
    #[error("{file} is corrupt at offset {offset}: {what}")]
    Corrupt {
        /// The file.
        file: String,
        /// The offset of the first invalid data, in bytes.
        offset: u64,
        /// A description of the problem.
        what: String,
    },
    /// A committed entry that this version does not know how to apply. Skipping it would make members differ.
    #[error("entry {index} carries {what}, which this version cannot apply; stopping rather than diverge")]
    Unknown {
        /// The entry.
        index: u64,
        /// What it carries.
        what: String,
    },
    /// An invalid snapshot image.
    #[error("snapshot image: {0}")]
    Image(String),
}

impl Fault {
    /// An I/O error on `file`.
    pub fn disk(file: &str, source: io::Error) -> Fault {
        Fault::Disk { file: file.to_owned(), source }
    }

    /// The path and message of an I/O error. `None` for other faults.
    pub fn io_error(&self) -> Option<disk::PathAndReason<'_>> {
        match self {
            Fault::Disk { file, source } => Some(disk::path_and_reason(file, source)),
            _ => None,
        }
    }

    /// Whether the disk is full or a disk quota is exceeded. Nothing was written.
    pub fn is_full(&self) -> bool {
        matches!(self, Fault::Disk { source, .. } if disk::is_full(source))
    }

    /// `file` is damaged.
    pub fn corrupt(file: &str, offset: u64, what: impl Into<String>) -> Fault {
        Fault::Corrupt { file: file.to_owned(), offset, what: what.into() }
    }
}

impl From<SegmentError> for Fault {
    fn from(error: SegmentError) -> Fault {
        match error {
            SegmentError::Io { file, source } => Fault::Disk { file, source },
            SegmentError::Corrupt { file, offset, what } => Fault::Corrupt { file, offset, what },
        }
    }
}

//! Why a member cannot start. `boot::errors` writes the longer messages.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

pub use tls::SetupError as TlsError;

/// Why a member cannot start. It displays as one line that names the cause and, where possible, the flag and the remedy.
///
/// The `source` of an I/O problem is an `Arc<io::Error>`, so that the error can be cloned.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The settings are invalid, or contradict the member's data or its cluster.
    #[error("{0}")]
    Config(String),
    /// A port or a Unix socket cannot be bound.
    #[error("{message}")]
    #[non_exhaustive]
    Listen {
        /// `host:port` as configured, or the path of the socket.
        address: String,
        /// The I/O error.
        source: Arc<io::Error>,
        /// The cause and the remedy.
        message: String,
    },
    /// Another member or a tool is using the data.
    #[error("{message}")]
    #[non_exhaustive]
    Locked {
        /// The data directory, or the directory of the write-ahead log.
        path: PathBuf,
        /// The cause and the remedy.
        message: String,
    },
    /// A directory cannot be accessed, or has contents that this member must not use. No damage was found.
    #[error("{message}")]
    #[non_exhaustive]
    Directory {
        /// The data directory, or the directory of the write-ahead log.
        path: PathBuf,
        /// The I/O error. `None` if the contents are refused.
        source: Option<Arc<io::Error>>,
        /// The cause and the remedy.
        message: String,
    },
    /// A part of the data is corrupt or missing. Only the first damage is reported, so other parts may be damaged too.
    #[error("{message}")]
    #[non_exhaustive]
    Damaged {
        /// The damaged part.
        part: DataPart,
        /// The file, or a directory if no single file is known.
        path: PathBuf,
        /// The cause and the remedy.
        message: String,
    },
    /// The member has no data, but a peer reports that it has already been bootstrapped. It must be replaced.
    #[error("{message}")]
    #[non_exhaustive]
    DataLost {
        /// The id under which the member has run.
        member_id: u64,
        /// The cause and the remedy.
        message: String,
    },
    /// The member was removed from its cluster.
    #[error("{message}")]
    #[non_exhaustive]
    Removed {
        /// The id that was removed.
        member_id: u64,
        /// The cause and the remedy.
        message: String,
    },
    /// A restored cluster has taken the place of this member's.
    #[error("{message}")]
    #[non_exhaustive]
    Replaced {
        /// The cause and the remedy.
        message: String,
    },
    /// No peer responds, the cluster does not list this member, or it has etcd members that are incompatible.
    #[error("{0}")]
    Join(String),
    /// DNS or the discovery service does not provide the initial members.
    #[error("{0}")]
    Discovery(String),
    /// A certificate, a key or the cipher suites cannot be used.
    #[error("{context}: {source}")]
    #[non_exhaustive]
    Tls {
        /// The flag or the connections concerned.
        context: String,
        /// The file and the problem.
        source: TlsError,
    },
    /// The directory has files of etcd that cannot be imported.
    #[error("{0}")]
    Import(String),
    /// A resource limit of the process is too low.
    #[error("{0}")]
    Limit(String),
    /// The operating system refused a resource, such as a thread.
    #[error("cannot {action}: {source}")]
    System {
        /// What was attempted, such as `start the async runtime`.
        action: &'static str,
        /// The I/O error.
        source: Arc<io::Error>,
    },
}

impl StartError {
    /// A [`StartError::System`].
    #[doc(hidden)]
    pub fn system(action: &'static str, source: io::Error) -> StartError {
        StartError::System { action, source: Arc::new(source) }
    }
}

/// A part of a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DataPart {
    /// The write-ahead log, with the member's id, vote and entries.
    WriteAheadLog,
    /// The revision log, with the applied state.
    RevisionLog,
    /// A snapshot that was received but not yet installed.
    Snapshot,
    /// One of the two logs. Both are readable, but they do not belong together.
    EitherLog,
}

//! The reasons why a member stops by itself.

use member::Fault;
use member::fault::REPAIR_ADVICE;
use std::sync::Arc;
use thiserror::Error;

/// Why a member has stopped by itself. Paths in a [`Fault`] are relative to the data directory.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum Failure {
    /// A file is corrupt.
    #[error("{0}; {REPAIR_ADVICE}")]
    Damage(Arc<Fault>),
    /// A read, write or sync has failed. A restart recovers from the write-ahead log. A full disk is not a failure.
    #[error(transparent)]
    Disk(Arc<Fault>),
    /// An entry or a snapshot cannot be applied, for example because a newer version has written it.
    #[error(transparent)]
    CannotApply(Arc<Fault>),
    /// Another program has deleted or replaced files of the member.
    #[error("{message}")]
    #[non_exhaustive]
    FilesLost {
        /// The file, and the remedy.
        message: String,
    },
    /// The member has started without data, and a peer reports that it has run before.
    #[error("{message}")]
    #[non_exhaustive]
    DataLost {
        /// The peer, and the remedy.
        message: String,
    },
    /// The first start cannot be completed after the member has reached its cluster. Contains an `etcd::StartError`.
    #[error(transparent)]
    FirstStart(Arc<dyn std::error::Error + Send + Sync>),
    /// The member was removed from its cluster.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// A thread has panicked. The panic hook of the process has received the message.
    #[error("thread '{thread}' of this member panicked")]
    #[non_exhaustive]
    Panic {
        /// The name of the thread.
        thread: String,
    },
}

impl Failure {
    /// [`Failure::DataLost`] with this message.
    pub fn data_lost(message: String) -> Failure {
        Failure::DataLost { message }
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        match Arc::new(fault) {
            fault if fault.is_damage() => Failure::Damage(fault),
            fault if fault.disk_error().is_some() => Failure::Disk(fault),
            fault => Failure::CannotApply(fault),
        }
    }
}

//! The reasons why a member stops by itself.

use crate::{DataPart, StartError, boot};
use config::Config;
use member::Fault;
use node::Halt;
use std::path::PathBuf;
use std::sync::Arc;
use thiserror::Error;

/// Why a member has stopped by itself. Paths in a [`Fault`] are relative to the data directory.
///
/// The member has halted: it writes and acknowledges nothing more. The exceptions are [`Failure::Removed`],
/// [`Failure::Replaced`], and [`Failure::FirstStart`] without an I/O error, after which it shuts down gracefully.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum Failure {
    /// A file is corrupt.
    #[error("{message}")]
    #[non_exhaustive]
    Damage {
        /// The damaged part.
        part: DataPart,
        /// The file, or a directory if no single file is known.
        path: PathBuf,
        /// The cause and the remedy.
        message: String,
    },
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
    /// The member lacks entries that it has acknowledged, as after a rollback of its disk. It must be replaced.
    #[error("{message}")]
    #[non_exhaustive]
    RolledBack {
        /// The cause and the remedy.
        message: String,
    },
    /// The first start has failed after the member reached its cluster, for example with [`StartError::DataLost`].
    #[error(transparent)]
    FirstStart(StartError),
    /// The member was removed from its cluster.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// A restored cluster has taken the place of this member's.
    #[error("a restored cluster has replaced this one")]
    Replaced,
    /// A thread has panicked. The panic hook of the process has received the message.
    #[error("thread '{thread}' of this member panicked")]
    #[non_exhaustive]
    Panic {
        /// The name of the thread.
        thread: String,
    },
}

impl Failure {
    pub(crate) fn of(config: &Config, halt: Halt) -> Failure {
        let message = halt.to_string();
        match halt {
            Halt::Fault { fault } if fault.is_damage() => match boot::unreadable(config, fault) {
                StartError::Damaged { part, path, .. } => Failure::Damage { part, path, message },
                _ => Failure::Damage { part: DataPart::EitherLog, path: config.data_dir.clone(), message },
            },
            Halt::Fault { fault } if fault.disk_error().is_some() => Failure::Disk(Arc::new(fault)),
            Halt::Fault { fault: Fault::RolledBack { .. } } => Failure::RolledBack { message },
            Halt::Fault { fault } => Failure::CannotApply(Arc::new(fault)),
            Halt::FilesLost(message) => Failure::FilesLost { message },
            Halt::Panic(thread) => Failure::Panic { thread },
        }
    }
}

//! The input of a salvage, and why it can be refused.

use crate::Fault;
use disk::Disk;
use std::sync::Arc;

/// The files of one member.
pub struct Source {
    /// Its name in messages.
    pub name: String,
    /// A data directory. Either log may be missing.
    pub disk: Arc<dyn Disk>,
    /// Whether a repair or an export has replaced these files. The member may have acknowledged later entries.
    pub is_set_aside: bool,
}

impl Source {
    pub(super) fn error(&self, fault: impl Into<Fault>) -> Error {
        Error::Source { name: self.name.clone(), fault: fault.into() }
    }
}

/// Why nothing can be salvaged.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A source cannot be read.
    #[error("{name}: {fault}")]
    Source {
        /// Its name.
        name: String,
        /// The cause.
        fault: Fault,
    },
    /// Two sources, with these names, have these cluster ids.
    #[error(
        "{} belongs to cluster {:x}, but {} to cluster {:x}: give only the directories of one cluster",
        .0[0].0, .0[0].1, .0[1].0, .0[1].1
    )]
    Clusters([(String, u64); 2]),
    /// The sources contradict each other, or the result cannot be written.
    #[error(transparent)]
    Merge(#[from] store::salvage::Error),
}

impl From<store::Fault> for Error {
    fn from(fault: store::Fault) -> Error {
        Error::Merge(fault.into())
    }
}

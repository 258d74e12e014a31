//! The reasons why a member halts.

use member::Fault;
use member::fault::REPAIR_ADVICE;

/// Why a member has halted.
#[derive(Debug, thiserror::Error)]
pub enum Halt {
    /// Its disk or its data has failed.
    #[error("{fault}{}", if fault.is_damage() { format!("; {REPAIR_ADVICE}") } else { String::new() })]
    Fault {
        /// The first fault.
        fault: Fault,
    },
    /// Another program has deleted or replaced its files.
    #[error("{0}")]
    FilesLost(String),
    /// The thread with this name has panicked.
    #[error("thread '{0}' of this member panicked")]
    Panic(String),
}

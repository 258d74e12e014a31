//! The reasons why a member halts.

use member::Fault;

/// The end of the message about damage.
const RESTART_ADVICE: &str =
    "; do not delete this data. Restart the member: it repairs the damage (--auto-repair), or says what to do";

/// Why a member has halted.
#[derive(Debug, thiserror::Error)]
pub enum Halt {
    /// Its disk or its data has failed.
    #[error("{fault}{}", if fault.is_damage() { RESTART_ADVICE } else { "" })]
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

impl Halt {
    /// The reason as a clause for the record of events. The message is not fit for that, because it may quote data.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Halt::Fault { fault } if fault.is_damage() => "its data is damaged",
            Halt::Fault { fault } if fault.disk_error().is_some() => "a disk operation failed",
            Halt::Fault { fault: Fault::RolledBack { .. } } => "it lacks entries that it has acknowledged",
            Halt::Fault { .. } => "it cannot apply an entry",
            Halt::FilesLost(_) => "another program deleted or replaced its files",
            Halt::Panic(_) => "a thread panicked",
        }
    }
}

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

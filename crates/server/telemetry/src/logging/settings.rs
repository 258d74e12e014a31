//! The logging settings of the process.

use super::level::Level;
use std::sync::OnceLock;

/// How a record is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are self-explanatory")]
pub enum Format {
    Json,
    Console,
}

/// The standard streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are self-explanatory")]
pub struct Outputs {
    pub stderr: bool,
    pub stdout: bool,
}

/// Logging settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The initial minimum level. [`level::set`](super::level::set) changes it at run time.
    pub level: Level,
    /// The line format.
    pub format: Format,
    /// The standard streams to write to, in addition to files and the journal.
    pub outputs: Outputs,
}

impl Default for Settings {
    fn default() -> Self {
        Settings { level: Level::Info, format: Format::Json, outputs: Outputs { stderr: true, stdout: false } }
    }
}

pub(super) static SETTINGS: OnceLock<Settings> = OnceLock::new();

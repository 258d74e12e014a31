//! One member of the playground and its process.

use std::path::PathBuf;
use tokio::process::Child;

/// The environment variable that passes the playground's pid to its members.
pub(super) const PARENT_PID_VARIABLE: &str = "QUORATE_PLAYGROUND_PID";

/// One member of the playground.
pub(super) struct Member {
    pub name: String,
    pub client_port: u16,
    pub peer_port: u16,
    pub data: PathBuf,
    pub log: PathBuf,
    /// The byte offset in the log at which the current run starts.
    pub log_start: u64,
    pub child: Option<Child>,
}

impl Member {
    /// The pid, or 0 if the member is not running.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().and_then(Child::id).unwrap_or(0)
    }
}

//! One member of the playground and its process.

use std::path::PathBuf;
use tokio::process::Child;

/// The environment variable that passes the playground's pid to its members.
pub(super) const PARENT_PID_VARIABLE: &str = "QUORATE_PLAYGROUND_PID";

/// How often one member is restarted automatically.
const RESTARTS_MAX: usize = 10;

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
    /// The exit codes of the failures after which it was restarted automatically.
    pub failures: Vec<i32>,
}

impl Member {
    /// Whether a restart may repair the member after this exit code. Code 2 is a fault of a running member. Code 1 is a
    /// failed start, which is repeated once: a member may learn of its lost data only after it has started.
    pub fn may_recover_from(&self, code: i32) -> bool {
        self.failures.len() < RESTARTS_MAX && (code == 2 || code == 1 && self.failures.last() != Some(&1))
    }

    /// The pid, or 0 if the member is not running.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().and_then(Child::id).unwrap_or(0)
    }
}

//! Support for the commands that moved from etcdctl to etcdutl in 3.6.

use std::time::Duration;

use cmdline::out;

/// Prints the notice that a command has moved to etcdutl.
pub fn print_deprecation(command: &str) {
    out::error_line(format_args!("Deprecated: Use `etcdutl {command}` instead.\n"));
}

/// How long these commands wait for a locked file. etcdctl 3.5 waits forever.
pub const LOCK_TIMEOUT: Option<Duration> = Some(Duration::from_secs(10));

//! Support for the commands that moved from etcdctl to etcdutl in 3.6.

use std::time::Duration;

use crate::out;

/// For commands that etcdctl had until 3.5: says that they are here now.
pub fn advertise(command: &str) {
    out::complain(format_args!("Deprecated: Use `etcdutl {command}` instead.\n"));
}

/// How long etcdctl waits for what a running process holds. In 3.5 it waits without end.
pub const PATIENCE_OF_ETCDCTL: Option<Duration> = Some(Duration::from_secs(10));

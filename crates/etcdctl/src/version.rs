//! The version of all three programs.

/// The etcd release that etcd, etcdctl and etcdutl are compatible with, and report as their version.
pub const VERSION: &str = "3.7.4";

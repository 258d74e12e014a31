//! Startup and shutdown as operators and tools see them: manifests, log records and exit statuses.
//!
//! The expected behaviour was observed with etcd 3.7.

mod failures;
mod files;
mod logs;
mod manifests;
mod memory;
mod overlooked;
#[cfg(feature = "all")]
mod privileged;
mod records;
mod signals;
mod sockets;

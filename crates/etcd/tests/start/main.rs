//! Startup and shutdown as operators and tools see them: manifests, log records and exit statuses.
//!
//! The expected behaviour was observed with etcd 3.7.4.

#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;
#[path = "../edge/http2_frames.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod http2_frames;

mod files;
mod logs;
mod manifests;
mod records;
mod signals;
mod sockets;

//! Members with TLS on all ports: which connections each port refuses, and the errors on both sides.

mod certificates;
mod connections;
#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;
#[cfg(feature = "real-etcd")]
mod mixed;
mod refusals;
mod targets;

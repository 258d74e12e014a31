//! Compares the HTTP pages of every listener with those of etcd 3.7.4, and tests the debug pages. Uses real processes
//! on loopback.

#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;
mod page;

mod compared;
mod debugging;

//! Listeners: with and without TLS, on TCP ports and unix sockets, and several at once.
//!
//! The expected behaviour was observed with etcd 3.7.4.

#[path = "../edge/client.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod client;
#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;

mod authority;
mod caller;

mod crowd;
mod members;
mod refused;
mod rejected;
mod shared;
mod sockets;

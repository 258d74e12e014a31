//! Compares `/metrics` with the recorded output of etcd 3.7.4, using real processes on loopback.

#[path = "../edge/client.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod edge_client;
#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;
mod page;
#[path = "../cluster/raw.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod raw;

mod client_timeouts;
mod counts;
mod families;
mod rules;
mod streams;

//! Listeners: with and without TLS, on TCP ports and unix sockets, and several at once.
//!
//! The expected behaviour was observed with etcd 3.7.

mod exposure;
mod lenient;
mod members;
mod open_files;
#[cfg(feature = "all")]
mod privileged;
mod refused;
mod rejected;
mod shared;
mod sockets;

//! etcd, as a library of parts: the edge between sockets and a member.
//!
//! `main.rs` is the program. Everything here serves it, its tests and its
//! measurements; nothing here decides what is true of a key.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod ask;
pub mod boot;
pub mod clock;
pub mod cluster;
pub(crate) mod compactor;
pub mod config;
pub mod dial;
pub(crate) mod edge;
pub mod embed;
pub mod flags;
pub mod grpc;
pub(crate) mod handle;
pub mod http;
mod http_client;
pub(crate) mod lacking;
pub(crate) mod limits;
pub(crate) mod line;
pub mod listen;
pub mod logging;
pub mod metrics;
mod notify;
pub mod origin;
pub mod peer;
pub mod playground;
pub mod rpc;
pub(crate) mod run;
pub mod secure;
pub mod serve;
mod signals;
pub(crate) mod slow;
pub mod undecided;
pub(crate) mod upkeep;
pub mod version;
mod write_timeout;

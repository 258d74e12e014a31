//! The etcd server as a library: the threads, sockets and services around a member.
//!
//! `main.rs` is the program. This library exists for it, its tests and its benchmarks. All decisions about keys are
//! left to the crate `store`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub(crate) mod access;
pub mod ask;
pub mod auth;
pub mod boot;
pub mod clock;
pub mod cluster;
pub(crate) mod compactor;
pub mod config;
mod connections;
mod descriptors;
pub mod dial;
pub(crate) mod edge;
pub mod embed;
pub mod flags;
pub mod grpc;
pub(crate) mod handle;
pub mod http;
mod http1;
mod http_client;
pub(crate) mod inline_poll;
pub(crate) mod leaderless;
pub(crate) mod limits;
pub mod listen;
pub mod logging;
pub mod metrics;
mod notify;
pub mod origin;
pub mod peer;
pub mod playground;
mod request_memory;
pub mod rpc;
pub(crate) mod run;
pub mod secure;
pub mod serve;
mod signals;
pub(crate) mod slow;
pub(crate) mod upkeep;
pub mod version;
mod write_timeout;

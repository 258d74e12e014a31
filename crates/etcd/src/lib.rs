//! The program `etcd`: it assembles the crates of the server into a process.
//!
//! `boot` checks the flags against the data directory and the peers, and opens the data. [`serve`] binds the listeners,
//! starts the member and waits for signals. This library exists for `main.rs`, for tests and for fuzzers.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod boot;
pub mod embed;
mod error;
mod limits;
mod notify;
mod options;
pub mod playground;
pub mod proxies;
mod secure;
mod seed;
pub mod serve;
mod signals;

pub use error::{DataPart, StartError, TlsError};

/// Compiles the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;

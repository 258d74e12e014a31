//! Continuous backup of a cluster, and restores to any revision or time.
//!
//! ```text
//!   cluster ── snapshots, watch ──▶ write::run ──▶ Location ──▶ read::Archive ──▶ snapshot file, keys, versions
//!                                               (directory, S3)
//! ```
//!
//! An archive consists of timelines. A timeline is one unbroken history, written by one process: snapshots, and chunks
//! of the changes between them. Objects are immutable, and their names say what they cover, so listing and retention
//! need no key. `docs/format.md` describes them, and `docs/decisions/024-archive.md` gives the reasons.
//!
//! This crate uses only etcd's public API. It must never print, or change anything in a cluster.

mod catalog;
mod codec;
mod error;
mod http;
mod location;
mod messages;
mod name;
pub mod read;
mod retention;
mod scratch;
pub mod time;
pub mod write;

pub use codec::{Identities, Recipients};
pub use error::Error;
pub use location::{Credentials, Location, is_location};
pub use scratch::default_temp_dir;
pub use time::Time;

#[cfg(test)]
mod examples;

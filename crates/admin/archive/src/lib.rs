//! Continuous backup of a cluster, and restores to any revision or time.
//!
//! ```text
//!   cluster ── snapshots, watch ──▶ write::run ──▶ Location ──▶ read::Archive ──▶ snapshot file, keys, versions
//!                                               (directory, bucket)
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
mod histories;
mod location;
mod messages;
mod name;
pub mod prune;
pub mod read;
mod record;
mod retention;
mod scratch;
mod time;
pub mod write;

pub use codec::{Identities, Recipients};
pub use error::Error;
pub use location::{Credentials, Location, Service, check_mounted, is_location, set_default_variables};
pub use offline::LocalDirectory;
pub use record::{Parent, Retain};
pub use scratch::default_temp_dir;
pub use time::Time;

/// Gets a text for the user, from any thread.
pub type Report = std::sync::Arc<dyn Fn(String) + Send + Sync>;

#[cfg(test)]
mod examples;

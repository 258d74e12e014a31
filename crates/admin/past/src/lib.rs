//! Reads keys as they were, from a cluster or from an archive, and writes old values back.
//!
//! [`Keys`] are one state of a range, [`Changes`] compares two states, and [`History`] has the versions of a key.
//! [`Writer`] makes changes that a preview has shown, and stops if a key has changed since.
//!
//! This crate uses only etcd's public API. It must never print: warnings and progress go to callbacks.

mod change;
mod error;
mod history;
mod keys;
mod write;

pub use change::{Change, Changes};
pub use error::{Error, Warn, Warning};
pub use history::History;
pub use keys::{Keys, Scope, describe, readable, warn_of_other_cluster};
pub use write::{WriteError, Writer, is_too_large};

//! Reads keys as they were, from a cluster or from an archive.
//!
//! [`Keys`] are one state of a range, [`Changes`] compares two states, and [`History`] has the versions of a key.
//! [`namespace`] restores a namespace of Kubernetes from such a state.
//!
//! This crate uses only etcd's public API. It must never print: warnings and progress go to callbacks.

mod change;
mod error;
mod history;
mod keys;
pub mod namespace;

pub use change::Changes;
pub use changes::{Change, Scope};
pub use error::{Error, Warn, Warning};
pub use history::History;
pub use keys::{Keys, describe, readable, warn_of_other_cluster};

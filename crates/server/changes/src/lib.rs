//! The one way to change keys after a preview: the plan, its guards and its undo.
//!
//! A [`load::Plan`] compares a file with the cluster. A [`Writer`] makes the changes of any plan, and stops if a key
//! has changed since. It reports its txns as the lines of a [`Record`], from which [`Undo`] finds exactly what they did.
//!
//! This crate uses only etcd's public API. It must never print or open a file.

mod change;
mod error;
mod expiry;
pub mod guards;
pub mod load;
mod objects;
mod reach;
mod record;
mod region;
mod replay;
mod undo;
mod write;

pub use change::{Change, Scope};
pub use error::Error;
pub use expiry::{drop_ended_leases, drop_ended_ttls, is_directory};
pub use objects::{ObjectCheck, Risk};
pub use reach::Reach;
pub use record::{Line, Record};
pub use region::Region;
pub use replay::Replay;
pub use undo::Undo;
pub use write::{Rehearsal, WriteError, Writer};

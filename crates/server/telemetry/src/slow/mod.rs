//! Slow requests: etcd's warnings in the log, and the page `/debug/requests`.
//!
//! No value, token or password leaves this module, and no key does while authentication is enabled.

mod call;
mod causes;
pub mod recent;
mod text;
mod warnings;

pub use call::{Call, Outcome, serving};
pub use causes::{applied, synced};
pub use text::Keys;

/// Empties the debug pages when authentication is enabled. They need no user, and may still name keys.
pub fn forget_keys() {
    causes::clear();
    recent::clear();
    crate::logging::recent::clear();
}

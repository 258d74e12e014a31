//! Slow requests: etcd's warnings in the log, and the page `/debug/requests`.
//!
//! These contain no value, token or password, and no key while authentication is enabled.

mod call;
mod causes;
pub mod recent;
mod text;
mod warnings;

pub use call::{Call, Outcome, serving};
pub use causes::{applied, synced};
pub use text::{Keys, Target, target};

/// Empties the debug pages when authentication is enabled. They need no user, and may still name keys.
pub fn forget_keys() {
    causes::clear();
    recent::clear();
    crate::logging::recent::clear();
}

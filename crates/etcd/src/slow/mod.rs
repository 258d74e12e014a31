//! Slow requests: etcd's warnings in the log, and the page `/debug/requests`.
//!
//! Every unary call is timed here. For a fast one that costs two reads of the clock and a copy of its first bytes. Everything
//! else is done for slow ones only. No value, token or password leaves this module, and no key does while
//! authentication is enabled.

mod call;
mod causes;
pub mod recent;
mod text;
mod warnings;

pub use call::{Call, serving};
pub use causes::{applied, synced};
pub use text::Keys;

/// Empties the debug pages when authentication is enabled. They need no user, and may still name keys.
pub fn forget_keys() {
    causes::clear();
    recent::clear();
    crate::logging::recent::clear();
}

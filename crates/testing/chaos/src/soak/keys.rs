//! The keys and values of the load.

use super::plan::VALUE_BYTES;
use bytes::Bytes;

/// All keys begin with this.
pub const REGISTRY: &str = "/registry/";
/// The prefix of the keys that expire.
pub const EVENTS: &str = "/registry/events/";
/// The number of writers. Each has a prefix of its own.
pub const WRITERS: u32 = 8;

/// The prefix of one writer's keys.
pub fn prefix(writer: u32) -> String {
    format!("{REGISTRY}objects/{writer}/")
}

/// A value that no other write has.
pub fn value() -> Bytes {
    fastrand::u64(..).to_be_bytes().repeat(fastrand::usize(VALUE_BYTES) / 8).into()
}

//! Go-compatible formatting and parsing.
//!
//! Scripts depend on etcdctl's output, which uses Go's formats for quoted strings, durations, sizes and parse errors.
//! These are pure functions, independent of etcd.

pub mod duration;
pub mod list;
pub mod number;
pub mod process;
pub mod quote;
pub mod size;
pub mod words;

pub use duration::Duration;
pub use list::parse_list;
pub use quote::quote;

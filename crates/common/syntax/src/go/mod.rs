//! Go's formats for quoted strings, numbers, durations, sizes and lists, with its parse errors.

mod duration;
mod list;
pub mod number;
pub mod quote;
pub mod size;

pub use duration::Duration;
pub use list::parse_list;
pub use quote::quote;

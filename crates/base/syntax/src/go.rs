//! Go's formats for quoted strings, numbers, durations, sizes, lists and the parts of URLs, with its parse errors.

mod duration;
pub mod json;
mod list;
pub mod number;
pub mod path;
pub mod query;
pub mod quote;
pub mod size;

pub use duration::Duration;
pub use list::parse_list;
pub use quote::{escaped, quote};

/// Formats an OS error as Go does, for example `permission denied`.
pub fn system_error(error: &std::io::Error) -> String {
    // Rust's message is capitalized and includes the error number.
    error.to_string().split(" (os error").next().unwrap_or_default().to_lowercase()
}

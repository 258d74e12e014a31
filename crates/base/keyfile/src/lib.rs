//! The files of `etcdctl dump` and `load`: keys with their values, as YAML or JSON (`docs/guides/dump.md`).
//!
//! ```yaml
//! prefix: /app/
//! keys:
//!   /app/logo: !!binary iVBORw==
//!   /app/port: "8080"
//! leased:
//!   /app/leader: web-1
//! binary: true
//! complete: true
//! ```
//!
//! [`Writer`] produces such text, and [`File::read`] reads it, or the output of `etcdctl get -w json`. Neither holds
//! the whole text in memory. The crate opens no files. It must never guess: what can mean two things is an [`Error`],
//! and no error contains a value.

mod entries;
mod error;
mod file;
mod json;
mod range_response;
mod read;
#[cfg(test)]
mod tests;
mod text;
mod token;
mod unparsed;
mod write;
mod yaml;

pub use entries::{Entries, Entry};
pub use error::Error;
pub use file::{File, Incomplete};
pub use write::{Format, Writer};

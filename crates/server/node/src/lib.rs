//! A running member: the threads around the crate `member`, and the [`Handle`] through which front ends use them.
//!
//! ```text
//!   start ─▶ tasks ─▶ handle ─▶ run ─▶ metrics, events
//! ```
//!
//! This crate serves no client and reads no flag. All decisions about keys are left to the crate `store`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod access;
pub mod events;
mod halt;
mod handle;
mod kept;
pub mod metrics;
pub mod repairs;
mod run;
#[cfg(test)]
mod scratch;
mod settings;
pub mod shares;
mod start;
pub mod tasks;

pub use halt::Halt;
pub use handle::{Error, FREE_SHARE, Handle, NewRole, Origin, Response, Unavailable, View};
pub use run::fail::{DISK_FULL_ADVICE, OnHalt};
pub use run::hub_loop::WatchStream;
pub use run::hub_views::StreamViews;
pub use settings::Settings;
pub use start::{Options, Running, start};

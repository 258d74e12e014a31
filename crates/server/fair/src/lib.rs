//! Shares a capacity between users, and between the connections of one user.
//!
//! A [`Scheduler`] is a weighted semaphore with a fair queue and a reserve. A request waits for a [`Grant`]. What cannot
//! wait has a [`Holding`], and is refused by the same rule. [`memory`] has the capacities that are bytes. See
//! `docs/decisions/021-fair-shares.md`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod flow;
pub mod memory;
mod metrics;
mod queue;
mod scheduler;

pub use flow::Flow;
pub use scheduler::{Backlog, EXEMPT_BYTES, Grant, Holding, Limits, Scheduler};

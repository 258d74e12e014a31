//! Shares a capacity between users, and between the connections of one user.
//!
//! A [`Scheduler`] is a weighted semaphore with a fair queue. It delays requests, and never refuses one. It does not know
//! what a unit of its capacity is. See `docs/decisions/021-fair-shares.md`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod flow;
mod metrics;
mod queue;
mod scheduler;

pub use flow::Flow;
pub use scheduler::{Backlog, Grant, Limits, Scheduler};

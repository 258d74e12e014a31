//! What a member reports about itself: its log, its metrics and its slow requests.
//!
//! Higher crates report to this one. It never queries them, and never influences what it measures. One process is one
//! member, so its state is global. Only an audit log belongs to a member.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod audit;
pub mod calls;
pub mod logging;
pub mod metrics;
pub mod slow;

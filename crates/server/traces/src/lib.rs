//! Distributed tracing: the spans of sampled calls, and their export to an OpenTelemetry collector.
//!
//! ```text
//!   api ──▶ span ◀── proposal ◀── node
//!            ▼
//!         provider ─▶ bounded queue ─▶ collector ─▶ OTLP over gRPC
//! ```
//!
//! A request must never wait for the collector. Until [`start`] is called, each function that a request passes reads one
//! atomic and returns. One process is one member, so the state is global.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod collector;
mod error;
pub mod proposal;
mod provider;
mod span;

pub use error::Error;
pub use provider::{SAMPLING_RATE_MAX, Settings, is_enabled, start, stop};
pub use span::Span;

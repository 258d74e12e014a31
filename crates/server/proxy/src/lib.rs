//! The two proxies: `etcd grpc-proxy` ([`Proxy`]) and `etcd gateway` ([`tcp`]).
//!
//! ```text
//!                          ┌─▶ cache ──────┐
//! grpc ─▶ service ─ namespace ─▶ watch ────┼─▶ upstream ─▶ client ─▶ members
//!                          └─▶ streams ────┘
//! ```
//!
//! This crate holds no member and decides no permission. A member checks every call with the caller's own token.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cache;
mod link;
mod listen;
mod metrics;
mod namespace;
mod pages;
mod registration;
mod renewals;
mod routes;
mod service;
mod state;
mod streams;
pub mod tcp;
mod unread;
mod upstream;
mod watch;

pub use listen::{serve, serve_metrics};
pub use registration::Registration;
pub use state::{Profiles, Proxy, Settings};

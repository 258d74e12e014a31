//! Connections, below any protocol of etcd: accepting and dialling, their limits, their threads, and HTTP/1.
//!
//! ```text
//!   accept ─▶ a slot of `connections` ─▶ an edge thread ─▶ TLS, protocol ─▶ the caller's server
//! ```
//!
//! This crate knows no service and no member.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod accept;
mod acceptor;
pub mod connections;
pub mod descriptors;
mod dial;
pub mod drain;
mod edge;
mod hidden;
pub mod http1;
pub mod http_client;
pub mod inline_poll;
mod keepalive;
mod origin;
pub mod page;
mod protocol;
mod rejected;
mod staggered;
mod tally;
pub mod turn;
mod write_timeout;

pub use accept::{Endpoint, accept, shutdown_signal};
pub use acceptor::TlsAcceptor;
pub use dial::{Dialer, resolve};
pub use edge::{ELEMENTS_INLINE_MAX, Edge, blocking, blocking_if};
pub use keepalive::enable_keepalive;
pub use protocol::{Accepted, TlsMode, open_stream};
pub use rejected::Rejections;
pub use tally::{Tallied, Tally};
pub use write_timeout::WriteTimeout;

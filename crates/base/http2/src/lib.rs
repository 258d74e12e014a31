//! HTTP/2 (RFC 9113) and its header compression (RFC 7541), as a state machine without I/O.
//!
//! ```text
//!   bytes ─▶ Connection::receive ─▶ Event
//!            Connection::send_* ──▶ queues of the streams ─▶ Connection::output ─▶ bytes
//! ```
//!
//! The caller reads from its socket, passes the bytes to [`Connection::receive`] until that returns no event, and
//! writes what [`Connection::output`] returns. A small request and its response allocate nothing.
//!
//! Priorities and server push are not supported. Like Go's server, which etcd uses, this crate accepts some requests
//! that RFC 9113 calls malformed; see [`Fields`]. It also accepts a client that omits its first SETTINGS frame.
//!
//! This crate must never use a socket, a clock or a task, and knows nothing about gRPC.

mod connection;
mod error;
mod event;
mod fields;
mod frame;
mod hpack;
mod output;
mod stream;

pub use connection::{Config, Connection};
pub use error::{Error, Reason};
pub use event::Event;
pub use fields::Fields;
pub use frame::{EndStream, StreamId};
pub use hpack::encoder::{Head, Prepared};

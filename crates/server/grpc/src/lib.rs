//! gRPC over HTTP/2, server side: the edge between sockets and a [`Service`].
//!
//! Each connection is one task, which drives HTTP/2 and the calls of all its streams. A response that is ready
//! therefore needs no task, channel or wake-up, and many responses are sent with one write. A call is dropped when its
//! stream is reset, its deadline passes or its connection closes. Its proposals are not withdrawn.
//!
//! ```text
//! socket ◀─ bytes ─▶ connection ─ request ─▶ exchange ─ message ─▶ Service
//!                        ▲                      │
//!                        └─ shared (`http2`) ◀──┘
//! ```
//!
//! The edge handles bytes, paths, metadata and statuses. It must never decode a message, refer to a method by name or
//! implement etcd's semantics. A service must never use a type of `http2`, so that the edge stays replaceable.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod answer;
mod connection;
mod exchange;
mod executor;
mod message;
mod metadata;
mod plain;
mod request_memory;
mod shared;
mod socket;
mod status;
mod stream;

use std::future::Future;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;

pub use answer::{Answer, LongMessage, Piece};
pub use connection::serve_connection;
pub use metadata::{Metadata, token};
pub use shared::total_unsent_bytes;
pub use status::{Code, Status};
pub use stream::{Inbound, Outbound};

/// The body of a request or a response that is not gRPC.
pub type HttpBody = UnsyncBoxBody<Bytes, io::Error>;

/// Identifies a method of the [`Service`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method {
    /// An index that the service assigns.
    pub index: usize,
    /// Whether it is called through [`Service::stream`].
    pub streaming: bool,
}

/// The handler of the calls that the edge receives.
///
/// A call's future runs on the connection's task. It may wait, but must not compute for long. A call is cancelled by
/// dropping its future.
pub trait Service: Send + Sync + 'static {
    /// If false, and [`Limits::serves_http`] is set, every request goes to [`Service::plain`].
    const HAS_GRPC: bool = true;

    /// Looks up the method of a path such as `/etcdserverpb.KV/Put`.
    fn find(&self, path: &str) -> Result<Method, Status>;

    /// Handles a call with one request and one response.
    fn unary(
        &self,
        method: Method,
        metadata: &Metadata,
        message: Bytes,
    ) -> impl Future<Output = Result<Answer, Status>> + Send;

    /// Handles a call with any number of messages in each direction. The call ends when the future completes.
    fn stream(
        &self,
        method: Method,
        metadata: Metadata,
        inbound: &mut Inbound,
        outbound: Outbound,
    ) -> impl Future<Output = Result<(), Status>> + Send;

    /// Handles a request that is not gRPC, if the [`Limits`] allow it.
    fn plain(&self, request: http::Request<HttpBody>) -> impl Future<Output = http::Response<HttpBody>> + Send;
}

/// The limits and timeouts for clients.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Longest message a client may send; etcd's is `--max-request-bytes` + 512 KiB.
    pub message_bytes_max: usize,
    /// `--max-concurrent-streams`, for each connection.
    pub streams_max: u32,
    /// Whether requests that are not gRPC are answered too ([`Service::plain`]), or refused.
    pub serves_http: bool,
    /// The interval between pings (`--grpc-keepalive-interval`). The connection is closed if a ping is not acknowledged
    /// within `keepalive_timeout`.
    pub keepalive_interval: Duration,
    /// `--grpc-keepalive-timeout`.
    pub keepalive_timeout: Duration,
    /// The timeout from the first byte to the end of the HTTP/2 preface.
    pub handshake_timeout: Duration,
    /// How long calls may continue after shutdown has begun.
    pub stop_timeout: Duration,
    /// The limit on unsent response bytes per connection. At the limit, the connection starts no new calls.
    pub unsent_bytes_max: usize,
    /// The limit on bytes of incomplete request messages per connection. The message that exceeds it is refused.
    pub partial_bytes_max: usize,
    /// The limit on the memory of open calls, incomplete messages and unsent responses, over all connections.
    pub request_memory_bytes_max: usize,
    /// A long response is cancelled, and its resources are freed, if the client reads nothing for this long.
    pub stall_timeout: Duration,
    /// How long to wait for the end of a request after its response is sent.
    pub linger_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            message_bytes_max: 1536 * 1024 + 512 * 1024,
            streams_max: u32::MAX,
            serves_http: false,
            keepalive_interval: Duration::from_secs(2 * 60 * 60),
            keepalive_timeout: Duration::from_secs(20),
            handshake_timeout: Duration::from_secs(30),
            stop_timeout: Duration::from_secs(2),
            unsent_bytes_max: 64 * 1024 * 1024,
            partial_bytes_max: 256 * 1024 * 1024,
            request_memory_bytes_max: crate::request_memory::BYTES_MAX,
            stall_timeout: Duration::from_secs(60),
            linger_timeout: Duration::from_secs(2),
        }
    }
}

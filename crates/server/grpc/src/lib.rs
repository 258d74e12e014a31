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
mod limits;
mod message;
mod metadata;
mod patience;
mod plain;
mod request_memory;
mod shared;
mod socket;
mod stall;
mod status;
mod stream;

use std::future::Future;
use std::io;

use bytes::Bytes;
use fair::Flow;
use http_body_util::combinators::UnsyncBoxBody;

pub use answer::{Answer, LongMessage, Piece};
pub use connection::serve_connection;
pub use limits::Limits;
pub use metadata::{Agent, Metadata, TraceContext, token};
pub use request_memory::total_unsent_bytes;
pub use status::{Code, Effect, Status};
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

    /// Whether calls get [`Metadata::trace_context`], which costs allocations.
    fn reads_trace_context(&self) -> bool {
        false
    }

    /// The client that the memory of this connection counts against.
    fn flow(&self) -> Flow {
        Flow::default()
    }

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

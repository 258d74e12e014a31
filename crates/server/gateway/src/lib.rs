//! etcd's JSON gateway: translates JSON requests below `/v3/` into gRPC calls, and their responses back into JSON.
//!
//! ```text
//!   HTTP request ─▶ routes, metadata ─▶ objects ─▶ decode ─▶ call ─▶ gRPC services
//!   HTTP response ◀─────────────────────────────── encode ◀─ call ◀─┘
//! ```
//!
//! The gateway knows nothing about keys or members. It is a gRPC client of the services over an in-memory stream, so
//! the services handle limits, deadlines and cancellation.

mod call;
mod decode;
mod encode;
mod exchange;
mod failure;
mod incremental;
mod lines;
mod link;
mod metadata;
mod objects;
mod openapi;
mod response;
mod routes;
mod schema;
#[cfg(test)]
mod tests;
mod warnings;
mod websocket;

use bytes::Bytes;
use encode::{BUFFERED_BYTES_MAX, encode};
use exchange::{Exchange, Progress, Requests};
use failure::{Failure, INTERNAL, NOT_FOUND, RESOURCE_EXHAUSTED, UNAVAILABLE, UNIMPLEMENTED};
use fair::memory::GATEWAY_CONNECTIONS;
use fair::{Flow, Holding};
use futures_util::{StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method as HttpMethod, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use incremental::IncrementalEncoder;
use lines::Lines;
use link::Link;
use net::page::full_body;
use objects::Objects;
use parking_lot::Mutex;
use prost_reflect::MessageDescriptor;
use proto::methods::{Method, path};
use response::{error_response, json_response};
use std::io;
use std::sync::Arc;
use warnings::Warnings;

pub use link::Pipe;
pub use net::page::Body;
pub use openapi::document as openapi;
pub use warnings::Log;

/// The prefix of all gateway paths.
pub const PREFIX: &str = "/v3/";

/// The allowed size ratio of JSON to protobuf. JSON is typically a third longer, and more if the message has many small
/// fields.
const JSON_FACTOR: usize = 4;
/// The approximate memory of a client's connection with a call that waits.
const CONNECTION_BYTES: usize = 64 << 10;

/// The gateway of one HTTP connection. Clones share their state.
#[derive(Clone)]
pub struct Gateway(Arc<Inner>);

struct Inner {
    serve: Box<dyn Fn(Pipe) + Send + Sync>,
    /// Opened by the first call.
    link: Mutex<Option<Arc<Link>>>,
    json_bytes_max: usize,
    log: Log,
}

impl Gateway {
    /// `serve` starts a task that serves a stream as a gRPC connection. The services refuse messages above
    /// `message_bytes_max`, and the gateway derives its request size limit from that. `log` receives the
    /// warnings about ignored parts of requests.
    pub fn new(message_bytes_max: usize, log: Log, serve: impl Fn(Pipe) + Send + Sync + 'static) -> Gateway {
        let json_bytes_max = message_bytes_max.saturating_mul(JSON_FACTOR);
        Gateway(Arc::new(Inner { serve: Box::new(serve), link: Mutex::default(), json_bytes_max, log }))
    }

    /// Answers a request whose path begins with [`PREFIX`].
    pub async fn answer(&self, request: Request<Body>) -> Response<Body> {
        match websocket::is_requested(request.headers()) {
            true => {
                let gateway = self.clone();
                websocket::accept(request, self.0.json_bytes_max, |request| async move { gateway.call(request).await })
            }
            false => self.call(request).await,
        }
    }

    async fn call(&self, request: Request<Body>) -> Response<Body> {
        let Some(method) = routes::find(request.uri().path()) else {
            return error_response(&Failure::new(NOT_FOUND, "Not Found"));
        };
        if request.method() != HttpMethod::POST {
            return error_response(&Failure::new(UNIMPLEMENTED, "Method Not Allowed"));
        }
        let (_, output) = schema::types(method);
        let warnings = Warnings::new(method.path, self.0.log);
        // etcd's WebSocket proxy takes the HTTP method from the query.
        if request.uri().query().is_some_and(|query| !query.is_empty() && !query.starts_with("method=")) {
            warnings.add("the query of the URL is ignored; send all fields in the JSON body".to_owned());
        }
        let mut response = match self.begin(method, request, warnings.clone()) {
            Ok(exchange) if method.server_streaming => streamed(exchange, output).await,
            Ok(exchange) => unary(exchange, output).await.unwrap_or_else(|failure| error_response(&failure)),
            Err(failure) => error_response(&failure),
        };
        warnings.add_headers(&mut response);
        if method.is_lasting() {
            response.extensions_mut().insert(net::drain::Lasting);
        }
        response
    }

    fn begin(&self, method: &Method, request: Request<Body>, warnings: Warnings) -> Result<Exchange, Failure> {
        let metadata = metadata::metadata(request.headers())?;
        let _memory = admit(method)?;
        let (sender, responses) = self.open(method, &metadata)?;
        let requests = Requests {
            body: request.into_body(),
            objects: Objects::new(self.0.json_bytes_max),
            kind: schema::types(method).0,
            sender,
            is_streaming: method.client_streaming,
            progress: Progress::Reading,
            warnings,
        };
        Ok(Exchange { requests, responses, _memory })
    }

    /// Begins a call on the link to the services. Replaces a link that accepts no further one.
    fn open(&self, method: &Method, metadata: &HeaderMap) -> Result<(call::Sender, call::Receiver), Failure> {
        let mut kept = self.0.link.lock();
        if let Some(call) = kept.as_ref().and_then(|link| call::begin(link, method.path, metadata)) {
            return Ok(call);
        }

        let (link, pipe) = link::new();
        (self.0.serve)(pipe);
        call::begin(kept.insert(link), method.path, metadata)
            .ok_or_else(|| Failure::new(UNAVAILABLE, "cannot reach the services"))
    }
}

/// An encoded request of the RPC with this path, in the JSON that the gateway reads.
///
/// # Panics
/// If there is no such RPC, or the message is not its request.
pub fn request_json(rpc: &str, message: Bytes) -> String {
    let method = proto::methods::METHODS.iter().find(|method| method.path == rpc).expect("the RPC exists");
    let mut json = Vec::new();
    assert!(encode(&schema::types(method).0, message, &mut json).is_ok(), "the message is a request of {rpc}");
    String::from_utf8(json).expect("JSON is UTF-8")
}

/// Counts a call that can last without end, or refuses it. Other calls need no more than the memory of their
/// connection, so that watches cannot lock them out.
fn admit(method: &Method) -> Result<Option<Holding>, Failure> {
    if !method.server_streaming && ![path::LOCK, path::ELECTION_CAMPAIGN].contains(&method.path) {
        return Ok(None);
    }

    let mut memory = GATEWAY_CONNECTIONS.scheduler().holding(Flow::current());
    if !memory.try_set(CONNECTION_BYTES) {
        let text = "too many open requests at the gateway for this member's memory limit; try again later";
        return Err(Failure::new(RESOURCE_EXHAUSTED, text));
    }
    Ok(Some(memory))
}

/// The HTTP response of a unary call.
async fn unary(mut exchange: Exchange, kind: MessageDescriptor) -> Result<Response<Body>, Failure> {
    let missing = || Failure::new(INTERNAL, "the call ended without a response");
    let size_bytes = exchange.size().await?.ok_or_else(missing)?;
    if size_bytes > BUFFERED_BYTES_MAX {
        return Ok(unary_incremental(exchange, IncrementalEncoder::new(kind, size_bytes)));
    }
    let message = exchange.next().await?.ok_or_else(missing)?;
    let mut json = Vec::with_capacity(message.len() * 2);
    encode(&kind, message, &mut json)?;
    exchange.next().await?;
    Ok(json_response(json.into()))
}

/// Streams a long response as the client reads it. If the call fails, the HTTP body is aborted.
fn unary_incremental(exchange: Exchange, encoder: IncrementalEncoder) -> Response<Body> {
    let content = stream::try_unfold((exchange, encoder), async |(mut exchange, mut encoder)| {
        if encoder.is_complete() {
            return Ok(None);
        }
        let json = loop {
            let json = encoder.push(&exchange.responses.chunk().await?)?;
            if encoder.is_complete() {
                exchange.next().await?;
            }
            if !json.is_empty() {
                break json;
            }
        };
        Ok(Some((Frame::data(Bytes::from(json)), (exchange, encoder))))
    });
    let content = content.map_err(|failure: Failure| io::Error::other(failure.message));
    json_response(Bytes::new()).map(|_| StreamBody::new(content).boxed_unsync())
}

/// The HTTP response of a streaming call: one line per message, and a final line if the call fails. If it fails within
/// a line, the HTTP body is aborted.
async fn streamed(exchange: Exchange, kind: MessageDescriptor) -> Response<Body> {
    let mut lines = Lines::new(exchange, kind);
    // The HTTP status depends on the first message or error.
    let first = match lines.next().await {
        Ok(Some(first)) => first,
        Ok(None) => return Response::new(full_body(Bytes::new())),
        Err(failure) => {
            let mut response = json_response(failure.line());
            *response.status_mut() = failure.status();
            return response;
        }
    };
    let rest = stream::unfold(Some(lines), async |lines| {
        let mut lines = lines?;
        match lines.next().await {
            Ok(next) => next.map(|next| (Ok(next), Some(lines))),
            Err(failure) if lines.is_within_line() => Some((Err(io::Error::other(failure.message)), None)),
            Err(failure) => Some((Ok(failure.line()), None)),
        }
    });
    let content = stream::iter([Ok(first)]).chain(rest).map_ok(Frame::data);
    json_response(Bytes::new()).map(|_| StreamBody::new(content).boxed_unsync())
}

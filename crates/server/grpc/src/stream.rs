//! The incoming and outgoing messages of a call, as a handler uses them.
//!
//! A handler need not check for cancellation. It is dropped when the client disconnects or resets the stream.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use net::Share;
use tokio::time::{Instant, timeout_at};

use super::limits::Limits;
use super::message::Decoder;
use super::shared::{Input, Shared, Stream};
use super::stall::CHECK_INTERVAL;
use super::status::{Code, Status};
use crate::request_memory::{CALLS, EXEMPT_BYTES, EXHAUSTED};

/// The client's messages.
pub struct Inbound {
    pub(super) stream: Stream,
    decoder: Decoder,
    /// The decoder has the end of the request.
    is_end: bool,
    /// The bytes of an incomplete message.
    partial: Share,
    partial_bytes_max: usize,
    request_memory_bytes_max: usize,
}

impl Inbound {
    pub(super) fn new(stream: Stream, decoder: Decoder, limits: &Limits) -> Inbound {
        let &Limits { partial_bytes_max, request_memory_bytes_max, .. } = limits;
        Inbound { stream, decoder, is_end: false, partial: CALLS.share(), partial_bytes_max, request_memory_bytes_max }
    }

    /// Drops an incomplete message. Returns the stream unless the request has ended.
    pub(super) fn into_unread(self) -> Option<Stream> {
        if self.partial.bytes() > 0 {
            self.stream.with(|shared, id| shared.set_partial(id, 0));
        }
        (!self.is_end).then_some(self.stream)
    }

    /// The next message, or `None` at the end of the request. Fails when a message is malformed, too large or
    /// truncated. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// As [`Inbound::next`].
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            let message = self.decoder.take()?;
            if self.decoder.partial_bytes() != self.partial.bytes() {
                self.count_partial()?;
            }
            match (message, self.is_end) {
                (Some(message), _) => return Poll::Ready(Ok(Some(message))),
                (None, true) if self.decoder.is_between_messages() => return Poll::Ready(Ok(None)),
                (None, true) => return Poll::Ready(Err(Status::new(Code::Internal, "unexpected EOF"))),
                (None, false) => {}
            }
            // The window limits only unread data. The decoder's buffer is bounded by the message size limit.
            let Input { piece, is_end } = ready!(self.stream.with(|shared, id| shared.poll_input(id, context)))?;
            self.decoder.push(piece);
            self.is_end = is_end;
        }
    }

    /// Counts the incomplete message for the connection and for the process. Fails if it exceeds a limit.
    fn count_partial(&mut self) -> Result<(), Status> {
        let (bytes, bytes_max) = (self.decoder.partial_bytes(), self.partial_bytes_max);
        self.partial.set(bytes);
        let total = self.stream.with(|shared, id| shared.set_partial(id, bytes));
        if bytes > 0 && total > bytes_max {
            let text = format!("grpc: more than {bytes_max} bytes of unfinished messages on one connection");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        if bytes > 0 && total > EXEMPT_BYTES && CALLS.used_bytes() > self.request_memory_bytes_max {
            return Err(Status::new(Code::ResourceExhausted, EXHAUSTED));
        }
        Ok(())
    }
}

/// The server's messages.
#[derive(Clone)]
pub struct Outbound(pub(super) Stream);

impl Outbound {
    /// Waits until all queued data fits into the client's window. A handler that calls this before each message buffers
    /// at most one message for a client that does not read. The first call sends the response headers.
    pub async fn ready(&self) -> Result<(), Status> {
        poll_fn(|context| self.poll_ready(context)).await
    }

    /// As [`Outbound::ready`], for a response that holds shared resources.
    ///
    /// # Errors
    /// Canceled after `limit`. Unavailable if the whole connection has accepted no response data for 2 seconds, and
    /// `delays_others` returns true. It is called only for such a connection, four times a second.
    pub async fn ready_unless_stalled(&self, limit: Duration, delays_others: impl Fn() -> bool) -> Result<(), Status> {
        let deadline = Instant::now() + limit;
        loop {
            if let Ok(ready) = timeout_at(deadline.min(Instant::now() + CHECK_INTERVAL), self.ready()).await {
                return ready;
            }
            let now = Instant::now();
            if now >= deadline {
                return Err(Status::canceled());
            }
            if self.0.with(|shared, _| shared.stall.check(shared.http2.progress(), now)) && delays_others() {
                let text = "etcdserver: the response was not read while other clients waited for its memory";
                return Err(Status::new(Code::Unavailable, text));
            }
        }
    }

    /// As [`Outbound::ready`].
    pub fn poll_ready(&self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.0.with(|shared: &mut Shared, id| {
            shared.begin_response(id)?;
            shared.poll_writable(id, context)
        })
    }

    /// Sends one message; see [`Outbound::ready`]. Fails when the stream is closed.
    pub fn send(&self, message: Bytes) -> Result<(), Status> {
        self.send_piece(Some(message.len()), message)
    }

    /// Sends a piece of a message. `total_bytes` is its whole length for the first piece, and `None` for later ones.
    /// Fails when the stream is closed or the message is too long for gRPC.
    pub fn send_piece(&self, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        self.0.with(|shared, id| shared.send(id, total_bytes, piece))
    }
}
